/* backup_file.c: reads and writes backup files.
 *
 * Integers are little-endian, and each field follows its offset. store/mvcc/dump_chunk.c
 * describes the manifest and the chunks.
 *
 *   head    0 u64 magic "tallysnp"   8 u32 format   12 u32 bytes of the manifest
 *           16 manifest, then u32 CRC32C of all bytes before
 *   chunk   0 u32 bytes, not 0       4 u32 CRC32C of those bytes   8 the bytes
 *   ...
 *   end     0 u32 0                  4 u32 CRC32C of all chunks, concatenated
 *           8 u64 bytes of all chunks   16 u64 chunks   24 u32 CRC32C of bytes 0..23
 *
 * In FORMAT_COMPRESSED, a chunk whose size has the bit CHUNK_COMPRESSED is stored as a zstd frame.
 * The end describes the chunks before compression. A stream has FORMAT_PLAIN, because programs such
 * as restic can deduplicate only what is not compressed. So have all files from before 0.9.0.
 *
 * That is all that `tallyctl snapshot save` writes. `tallyctl backup` adds this before the head:
 *
 *           0 u64 magic "tallybak"   8 u32 bytes of the settings   12 settings, then u32 CRC32C of
 *           the settings
 *
 * In a valid file, nothing follows the end. The chunks are in order, hold only valid entries,
 * and match the manifest. */
#include "store/snapshot/backup_file.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/delta.h"
#include "base/dir_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC UINT64_C(0x706e73796c6c6174)        /* The magic number is "tallysnp" in ASCII. */
#define BACKUP_MAGIC UINT64_C(0x6b6162796c6c6174) /* This is "tallybak". */
#define SETTINGS_BYTES_MAX (1u << 20)
#define FORMAT_PLAIN 1u
#define FORMAT_COMPRESSED 2u
#define CHUNK_COMPRESSED (1u << 31)
#define HEAD_BYTES 16u
#define END_BYTES 28u

struct backup_file {
	FILE *stream;
	char path[PATH_MAX];
	char temporary[PATH_MAX + 8];
	bool is_stream;         /* True for standard input or output. */
	struct writer settings; /* The optional settings, which hold the secret. */
	struct writer manifest_bytes;
	/* The backup's decoded description (manifest), which points into manifest_bytes. */
	struct dump_manifest manifest;
	struct load_progress progress;
	bool over;
	uint8_t stored[DUMP_CHUNK_BYTES_MAX];   /* A chunk as it is in the file. */
	uint8_t expanded[DUMP_CHUNK_BYTES_MAX]; /* A compressed chunk after decompression. */
};

static int backup_io_error(struct error *why, const char *path)
{
	int error = errno ? -errno : -EIO;
	return error_at_path(why, error, path, strerror(-error));
}

static int backup_damaged(const struct backup_file *f, struct error *why, const char *what)
{
	if (ferror(f->stream))
		return backup_io_error(why, f->path);
	return error_fail(why, -EBADMSG, "%s is damaged: %s", f->path, what);
}

bool backup_path_is_stream(const char *path)
{
	return strcmp(path, "-") == 0;
}

static struct backup_file *file_new(const char *path, const char *stream_name)
{
	struct backup_file *f = xcalloc(1, sizeof(*f));
	f->is_stream = backup_path_is_stream(path);
	snprintf(f->path, sizeof(f->path), "%s", f->is_stream ? stream_name : path);
	snprintf(f->temporary, sizeof(f->temporary), "%s%s", f->path, f->is_stream ? "" : ".tmp");
	return f;
}

void backup_file_close(struct backup_file *f)
{
	if (!f)
		return;
	if (f->stream)
		fclose(f->stream);
	writer_wipe(&f->settings); /* They hold the secret. */
	writer_free(&f->manifest_bytes);
	free(f);
}

static bool write_exactly(struct backup_file *f, const void *data, size_t size)
{
	errno = 0;
	return fwrite(data, 1, size, f->stream) == size;
}

static bool put_settings(struct backup_file *f, struct span settings)
{
	struct writer w = {0};
	writer_u64(&w, BACKUP_MAGIC);
	writer_bytes(&w, settings.data, settings.size);
	writer_u32(&w, crc32c(0, settings.data, settings.size));
	bool done = write_exactly(f, w.data, w.size);
	writer_wipe(&w); /* The settings hold the secret. */
	return done;
}

static bool put_head(struct backup_file *f)
{
	struct writer w = {0};
	writer_u64(&w, MAGIC);
	writer_u32(&w, f->is_stream ? FORMAT_PLAIN : FORMAT_COMPRESSED);
	writer_u32(&w, (uint32_t)f->manifest_bytes.size);
	writer_raw(&w, f->manifest_bytes.data, f->manifest_bytes.size);
	writer_u32(&w, crc32c(0, w.data, w.size));
	bool done = write_exactly(f, w.data, w.size);
	writer_free(&w);
	return done;
}

static int open_for_writing(const struct backup_file *f)
{
	if (f->is_stream)
		return fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	/* An existing file or symlink of this name may be another user's, so it is never opened. */
	unlink(f->temporary);
	return open(f->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

int backup_file_create(const char *path, struct span manifest, struct span settings,
		       struct backup_file **out, struct error *why)
{
	struct dump_manifest m;
	struct stat st;
	if (strlen(path) >= PATH_MAX)
		return error_at_path(why, -ENAMETOOLONG, "the file", "its name is too long");
	/* The final rename would replace a name such as /dev/null or /dev/stdout. */
	if (!backup_path_is_stream(path) && lstat(path, &st) == 0 && !S_ISREG(st.st_mode))
		return error_at_path(why, -EINVAL, path,
				     "not a regular file: give the name of a new file, or - for "
				     "standard output");
	if (dump_manifest_decode(manifest, &m))
		return error_at_path(why, -EBADMSG, path, "the received data is not a snapshot");
	struct backup_file *f = file_new(path, "standard output");
	writer_raw(&f->manifest_bytes, manifest.data, manifest.size);
	dump_manifest_decode(span_of_writer(&f->manifest_bytes), &f->manifest);
	int fd = open_for_writing(f);
	f->stream = fd < 0 ? NULL : fdopen(fd, "w");
	if (!f->stream || (settings.size > 0 && !put_settings(f, settings)) || !put_head(f)) {
		int rc = backup_io_error(why, f->temporary);
		backup_file_abandon(f);
		return rc;
	}
	*out = f;
	return 0;
}

int backup_file_add(struct backup_file *f, struct span chunk, struct error *why)
{
	struct writer w = {0};
	if (chunk.size == 0 || dump_chunk_check(&f->manifest, chunk, &f->progress))
		return error_at_path(why, -EBADMSG, f->path, "the received snapshot is damaged");
	/* The size is 0 unless compression makes the chunk smaller. */
	const size_t frame_size =
		f->is_stream ? 0 : delta_make(chunk, (struct span){0}, f->stored, chunk.size - 1);
	const struct span stored = frame_size > 0 ? (struct span){f->stored, frame_size} : chunk;
	writer_u32(&w, (uint32_t)stored.size | (frame_size > 0 ? CHUNK_COMPRESSED : 0));
	writer_u32(&w, crc32c(0, stored.data, stored.size));
	bool done = write_exactly(f, w.data, w.size) && write_exactly(f, stored.data, stored.size);
	writer_free(&w);
	return done ? 0 : backup_io_error(why, f->temporary);
}

static bool put_end(struct backup_file *f)
{
	struct writer w = {0};
	writer_u32(&w, 0);
	writer_u32(&w, f->progress.sum);
	writer_u64(&w, f->progress.bytes);
	writer_u64(&w, f->progress.chunks);
	writer_u32(&w, crc32c(0, w.data, w.size));
	bool done = write_exactly(f, w.data, w.size);
	writer_free(&w);
	return done;
}

static bool make_durable(const struct backup_file *f)
{
	const bool synced = fsync(fileno(f->stream)) == 0;

	/* A pipe or a socket can't be synced. */
	if (f->is_stream)
		return synced || errno == EINVAL;
	return synced && rename(f->temporary, f->path) == 0 && dir_sync_parent(f->path) >= 0;
}

int backup_file_finish(struct backup_file *f, struct error *why)
{
	int rc = 0;
	if (dump_end_check(&f->manifest, &f->progress, f->progress.sum))
		rc = error_at_path(why, -EBADMSG, f->path, "the received snapshot is incomplete");
	else if (!put_end(f) || fflush(f->stream) != 0 || !make_durable(f))
		rc = backup_io_error(why, f->path);
	if (rc < 0)
		backup_file_abandon(f);
	else
		backup_file_close(f);
	return rc;
}

void backup_file_abandon(struct backup_file *f)
{
	if (!f)
		return;
	if (!f->is_stream)
		unlink(f->temporary);
	backup_file_close(f);
}

/* Reads exactly `size` bytes. Returns false at the end of the file, or after a read error. */
static bool read_exactly(struct backup_file *f, void *out, size_t size)
{
	return fread(out, 1, size, f->stream) == size;
}

/* Returns true if the header's checksum, at offset `size`, matches when `format` replaces the
 * stored format number (bytes 8 to 11). */
static bool head_matches_format(const uint8_t *bytes, size_t size, uint32_t format)
{
	struct reader end = reader_over(bytes + size, 4);
	return reader_u32(&end) ==
	       crc32c(crc32c(crc32c(0, bytes, 8), &format, 4), bytes + 12, size - 12);
}

/* Reads the settings that `tallyctl backup` puts first, if any, and then the head's `magic`. */
static int read_settings(struct backup_file *f, uint8_t magic[8], struct error *why)
{
	uint32_t size, crc;
	if (!read_exactly(f, magic, 8))
		return backup_damaged(f, why, "too short for a snapshot");
	struct reader r = reader_over(magic, 8);
	if (reader_u64(&r) != BACKUP_MAGIC)
		return 0;
	if (!read_exactly(f, &size, sizeof(size)) || size == 0 || size > SETTINGS_BYTES_MAX ||
	    !read_exactly(f, writer_reserve(&f->settings, size), size) ||
	    !read_exactly(f, &crc, sizeof(crc)) || crc != crc32c(0, f->settings.data, size) ||
	    !read_exactly(f, magic, 8))
		return backup_damaged(f, why, "its options have a bad checksum");
	return 0;
}

/* Reads and verifies the header and manifest. Distinguishes damage from an unsupported format. */
static int read_head(struct backup_file *f, struct error *why)
{
	uint8_t bytes[HEAD_BYTES + DUMP_MANIFEST_BYTES_MAX + 4];
	int rc = read_settings(f, bytes, why);
	if (rc < 0)
		return rc;
	if (!read_exactly(f, bytes + 8, HEAD_BYTES - 8))
		return backup_damaged(f, why, "too short for a snapshot");
	struct reader r = reader_over(bytes, HEAD_BYTES);
	uint64_t magic = reader_u64(&r);
	uint32_t format = reader_u32(&r);
	uint32_t size = reader_u32(&r);
	if (magic != MAGIC)
		return error_at_path(why, -EBADMSG, f->path,
				     f->is_stream ? "not a tallyfs snapshot; for a snapshot of "
						    "etcd, give the name of its file"
						  : "not a tallyfs snapshot");
	bool whole =
		size <= DUMP_MANIFEST_BYTES_MAX && read_exactly(f, bytes + HEAD_BYTES, size + 4);
	const bool known = format == FORMAT_PLAIN || format == FORMAT_COMPRESSED;
	/* If the checksum matches a known format, another number is damage, and no new format. */
	const bool ours =
		whole && (head_matches_format(bytes, HEAD_BYTES + size, FORMAT_PLAIN) ||
			  head_matches_format(bytes, HEAD_BYTES + size, FORMAT_COMPRESSED));
	if (!known && !ours)
		return error_fail(why, -EBADMSG,
				  "%s is in format %u, but this version supports formats up to %u: "
				  "use the version that wrote it",
				  f->path, format, FORMAT_COMPRESSED);
	if (!whole)
		return backup_damaged(f, why, "its header is incomplete");
	writer_raw(&f->manifest_bytes, bytes + HEAD_BYTES, size);
	if (!head_matches_format(bytes, HEAD_BYTES + size, format) ||
	    dump_manifest_decode((struct span){f->manifest_bytes.data, size}, &f->manifest))
		return backup_damaged(f, why, "its header has a bad checksum");
	return 0;
}

int backup_file_open(const char *path, struct backup_file **out, struct error *why)
{
	struct backup_file *f = file_new(path, "standard input");
	f->stream = f->is_stream
			    ? fdopen(fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1), "r")
			    : fopen(path, "re");
	int rc = f->stream ? read_head(f, why) : backup_io_error(why, f->path);
	if (rc < 0) {
		backup_file_close(f);
		return rc;
	}
	*out = f;
	return 0;
}

const struct dump_manifest *backup_file_manifest(const struct backup_file *f)
{
	return &f->manifest;
}

struct span backup_file_manifest_bytes(const struct backup_file *f)
{
	return span_of_writer(&f->manifest_bytes);
}

struct span backup_file_settings(const struct backup_file *f)
{
	return span_of_writer(&f->settings);
}

const struct load_progress *backup_file_progress(const struct backup_file *f)
{
	return &f->progress;
}

/* Reads and verifies the file's trailer, whose first eight bytes are already in `bytes`. */
static int read_end(struct backup_file *f, uint8_t bytes[END_BYTES], struct error *why)
{
	const struct load_progress *p = &f->progress;
	if (!read_exactly(f, bytes + 8, END_BYTES - 8))
		return backup_damaged(f, why, "it is truncated");
	struct reader r = reader_over(bytes + 4, END_BYTES - 4);
	uint32_t sum = reader_u32(&r);
	uint64_t size = reader_u64(&r);
	uint64_t chunks = reader_u64(&r);
	if (reader_u32(&r) != crc32c(0, bytes, END_BYTES - 4) || size != p->bytes ||
	    chunks != p->chunks || dump_end_check(&f->manifest, p, sum))
		return backup_damaged(f, why, "its overall checksum does not match");
	if (fgetc(f->stream) != EOF)
		return backup_damaged(f, why, "it has trailing data");
	f->over = true;
	return 0;
}

/* Replaces a zstd frame by its content. Returns false if the frame is malformed or too large. */
static bool expand_chunk(struct backup_file *f, struct span *chunk)
{
	const ssize_t size =
		delta_apply(*chunk, (struct span){0}, f->expanded, sizeof(f->expanded));
	if (size > 0)
		*chunk = (struct span){f->expanded, (size_t)size};
	return size > 0;
}

/* Returns 1 with the next verified chunk, valid until the next call, or 0 at the verified end. */
int backup_file_next(struct backup_file *f, struct span *chunk, struct error *why)
{
	uint8_t bytes[END_BYTES];
	if (f->over)
		return 0;
	if (!read_exactly(f, bytes, 8))
		return backup_damaged(f, why, "it is truncated");
	struct reader r = reader_over(bytes, 8);
	const uint32_t size_and_flag = reader_u32(&r), crc = reader_u32(&r);
	const uint32_t size = size_and_flag & ~CHUNK_COMPRESSED;
	if (size_and_flag == 0)
		return read_end(f, bytes, why);
	if (size > DUMP_CHUNK_BYTES_MAX || !read_exactly(f, f->stored, size))
		return backup_damaged(f, why, "a chunk is truncated");
	*chunk = (struct span){f->stored, size};
	if (crc32c(0, f->stored, size) != crc ||
	    (size_and_flag & CHUNK_COMPRESSED && !expand_chunk(f, chunk)) ||
	    dump_chunk_check(&f->manifest, *chunk, &f->progress))
		return backup_damaged(f, why, "a chunk has a bad checksum");
	return 1;
}
