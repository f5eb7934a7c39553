/* Records and prints the outcome of a pass, which is one update of a copy's local files. */
#include "ext/adopt/copy/pass_internal.h"
#include "ext/reports/copy_report.h"

#include <inttypes.h>
#include <stdarg.h>

bool pass_end(struct pass *p, enum copy_outcome outcome, const char *format, ...)
{
	struct copy_pass *r = p->result;
	char text[ERROR_BYTES];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	copy_report_fit_message(r->message, sizeof(r->message), text);
	r->outcome = outcome;
	if (!r->quiet)
		ctl_message("revision %" PRIu64 ": %s", r->revision, text);
	return false;
}

/* Returns true if a request to the node has succeeded. Otherwise ends the pass as COPY_UNREAD. */
bool pass_read(struct pass *p, int status)
{
	p->read_status = status;
	if (status != CTL_DONE)
		p->result->outcome = COPY_UNREAD;
	return status == CTL_DONE;
}

/* Prints each file with the text `shared` if the cluster has it, and otherwise with `unshared`. */
void pass_report(const struct pass *p, const struct copy_files *files, const char *shared,
		 const char *unshared)
{
	struct copy_files in_cluster = {0}, only_here = {0};

	for (size_t i = 0; i < files->count; i++) {
		const char *path = files->items[i].path;
		copy_files_add(copy_files_find(&p->source.files, path) ? &in_cluster : &only_here,
			       path, NULL);
	}
	copy_files_print(&in_cluster, "", shared);
	copy_files_print(&only_here, "", unshared);
	copy_files_free(&in_cluster);
	copy_files_free(&only_here);
}
