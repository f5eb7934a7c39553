/* Encodes the reports of copies: the state of each path that a machine has adopted (tallyctl adopt)
 * or watches (tallyctl on-change). A `text` is a varint length followed by that many bytes.
 *   report   u8 outcome, varint revision, text path, text message
 *   path     the key; optionally a zero byte, u8 kind, varint good revision, u8 refinement,
 *            and then optionally u8 1 for `only_installed`
 *   file     u32 CRC-32C of the rest, a report, zeros up to COPY_REPORT_FILE_BYTES
 *
 * The outcome is an index into plain_outcomes, and other numbers are rejected. The
 * refinement is 1 to turn "drift" into "differs", or "stopped" into "missing".
 *
 * In a valid report, the outcome is known, the revision is below 2^63, and the texts fit. */
#include "ext/reports/copy_report.h"

#include "base/assertion.h"
#include "base/crc32c.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CRC_BYTES 4u
#define OVERFLOW_BYTES 64u
#define PLAIN_OUTCOMES 6u
#define CUT_MARK " ..."

static const enum copy_report_outcome plain_outcomes[PLAIN_OUTCOMES] = {
	COPY_REPORT_OK,      COPY_REPORT_WAITING,  COPY_REPORT_DRIFT,
	COPY_REPORT_STOPPED, COPY_REPORT_CONFLICT, COPY_REPORT_FAILED};

const char *copy_report_outcome_name(enum copy_report_outcome outcome)
{
	static const char *const names[] = {"ok",      "waiting", "drift",    "differs",
					    "stopped", "missing", "conflict", "failed"};

	return names[outcome];
}

static void text_encode(struct writer *out, const char *text, size_t size)
{
	writer_varint(out, size);
	writer_raw(out, text, size);
}

/* Copies a text to `out`. Returns a reader of the extra fields after a zero byte in that text. */
static struct reader text_decode(struct reader *r, char *out, size_t capacity)
{
	const uint64_t size = reader_varint(r);

	if (size >= capacity)
		reader_fail(r);
	const struct span text = reader_raw(r, (size_t)size);
	if (text.size > 0)
		memcpy(out, text.data, text.size);
	out[text.size] = '\0';
	const size_t used = strlen(out) + 1;
	return reader_over(out + used, text.size > used ? text.size - used : 0);
}

void copy_report_fit_message(char *out, size_t out_size, const char *message)
{
	if (strlen(message) < out_size || out_size < sizeof(CUT_MARK)) {
		snprintf(out, out_size, "%s", strlen(message) < out_size ? message : "");
		return;
	}
	size_t size = out_size - sizeof(CUT_MARK);
	const char *command = memmem(message, size, " tallyctl ", strlen(" tallyctl "));
	if (!command)
		command = memmem(message, size, " chmod ", strlen(" chmod "));
	if (command)
		size = (size_t)(command - message);
	while (size > 0 && (message[size] & 0xc0) == 0x80) /* Don't split a UTF-8 character. */
		size--;
	snprintf(out, out_size, "%.*s" CUT_MARK, (int)size, message);
}

static void copy_report_encode(struct writer *out, const struct copy_report *w, size_t message_max)
{
	char message[sizeof(w->message)];
	struct writer path = {0};
	uint8_t number = PLAIN_OUTCOMES - 1;

	writer_raw(&path, w->path, strlen(w->path) + 1);
	writer_u8(&path, (uint8_t)w->kind);
	writer_varint(&path, w->outcome == COPY_REPORT_FAILED ? w->good_revision : 0);
	while (plain_outcomes[number] > w->outcome)
		number--;
	writer_u8(&path, plain_outcomes[number] != w->outcome);
	if (w->only_installed)
		writer_u8(&path, 1);
	const bool extended = w->kind != COPY_KIND_UNKNOWN && path.size < sizeof(w->path);
	writer_u8(out, number);
	writer_varint(out, w->revision);
	text_encode(out, (const char *)path.data, extended ? path.size : strlen(w->path));
	copy_report_fit_message(message, message_max + 1, w->message);
	text_encode(out, message, strlen(message));
	writer_free(&path);
}

bool copy_report_next(struct reader *r, struct copy_report *out)
{
	const uint8_t number = reader_u8(r);

	out->revision = reader_varint(r);
	struct reader more = text_decode(r, out->path, sizeof(out->path));
	out->kind = reader_u8(&more);
	out->good_revision = reader_varint(&more);
	out->outcome = plain_outcomes[number < PLAIN_OUTCOMES ? number : 0];
	if (reader_u8(&more) == 1 &&
	    (out->outcome == COPY_REPORT_DRIFT || out->outcome == COPY_REPORT_STOPPED))
		out->outcome = out->outcome == COPY_REPORT_DRIFT ? COPY_REPORT_DIFFERS
								 : COPY_REPORT_MISSING;
	out->only_installed = reader_u8(&more) == 1;
	text_decode(r, out->message, sizeof(out->message));
	return !r->failed && number < PLAIN_OUTCOMES && out->revision <= INT64_MAX;
}

static int compare_worst_first(const void *x, const void *y)
{
	const struct copy_report *a = x, *b = y;

	return a->outcome != b->outcome ? (int)b->outcome - (int)a->outcome
					: strcmp(a->path, b->path);
}

/* Encodes the list, worst first. To fit, it shortens messages, and then omits the healthiest. */
void copy_reports_encode(struct copy_report *list, size_t count, size_t bytes_max,
			 struct copy_reports *out)
{
	static const struct copy_report overflow = {
		.outcome = COPY_REPORT_STOPPED,
		.message = "too many copies and on-change commands to list them all"};
	struct writer w = {0};
	size_t fitting = 0;

	out->size = 0;
	if (count == 0)
		return;
	qsort(list, count, sizeof(*list), compare_worst_first);
	for (size_t message_max = COPY_REPORT_MESSAGE_MAX;; message_max /= 2) {
		writer_clear(&w);
		for (size_t i = 0; i < count; i++) {
			copy_report_encode(&w, &list[i], message_max);
			if (w.size + OVERFLOW_BYTES <= bytes_max)
				fitting = w.size;
		}
		if (w.size <= bytes_max || message_max == 0)
			break;
	}
	if (w.size > bytes_max || count >= COPY_REPORTS_MAX) {
		w.size = fitting;
		copy_report_encode(&w, &overflow, COPY_REPORT_MESSAGE_MAX);
	}
	ASSERT(w.size <= COPY_REPORTS_BYTES_MAX);
	out->size = (uint16_t)w.size;
	memcpy(out->bytes, w.data, w.size);
	writer_free(&w);
}

unsigned copy_reports_count_problems(struct span copies)
{
	struct copy_report w;
	unsigned count = 0;

	for (struct reader r = reader_over(copies.data, copies.size); copy_report_next(&r, &w);)
		count += w.outcome >= COPY_REPORT_DRIFT;
	return count;
}

static uint32_t file_crc(const uint8_t *bytes)
{
	return crc32c(0, bytes + CRC_BYTES, COPY_REPORT_FILE_BYTES - CRC_BYTES);
}

void copy_report_file_encode(const struct copy_report *w, uint8_t out[COPY_REPORT_FILE_BYTES])
{
	struct writer file = {0};

	writer_u32(&file, 0); /* The checksum is filled in below. */
	copy_report_encode(&file, w, COPY_REPORT_MESSAGE_MAX);
	while (file.size < COPY_REPORT_FILE_BYTES)
		writer_u8(&file, 0);
	writer_patch_u32(&file, 0, file_crc(file.data));
	memcpy(out, file.data, COPY_REPORT_FILE_BYTES);
	writer_free(&file);
}

bool copy_report_file_decode(const uint8_t bytes[COPY_REPORT_FILE_BYTES], struct copy_report *out)
{
	struct reader r = reader_over(bytes, COPY_REPORT_FILE_BYTES);

	return reader_u32(&r) == file_crc(bytes) && copy_report_next(&r, out);
}
