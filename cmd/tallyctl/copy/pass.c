/* One pass of a copy: plan, private test, journal, install, test, COMMAND, verification. */
#include "cmd/tallyctl/copy/pass.h"

#include "base/dir_sync.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/copy/content.h"
#include "cmd/tallyctl/copy/install.h"
#include "cmd/tallyctl/copy/journal.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/plan.h"
#include "cmd/tallyctl/copy/view.h"
#include "cmd/tallyctl/tree/diff.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* A function that takes this and returns false has ended the pass, and has set its outcome. */
struct pass {
	struct ctl *ctl;
	struct copy *copy;
	struct copy_pass *result;
	struct copy_source source;
	struct copy_plan plan;
	int read_status; /* The enum ctl_exit of the last request to the node. */
};

static __attribute__((format(printf, 3, 4))) bool
pass_end(struct pass *p, enum copy_outcome outcome, const char *format, ...)
{
	struct copy_pass *r = p->result;
	va_list args;

	va_start(args, format);
	vsnprintf(r->message, sizeof(r->message), format, args);
	va_end(args);
	r->outcome = outcome;
	if (!r->only_look)
		ctl_message("revision %" PRIu64 ": %s", r->revision, r->message);
	return false;
}

static bool pass_stored(struct pass *p, int error)
{
	if (error == -ESTALE)
		return pass_end(p, COPY_CONFLICT, "%s was edited meanwhile", p->copy->local);
	return !error || pass_end(p, COPY_FAILED, "%s: %s", p->copy->directory, strerror(-error));
}

static bool pass_save(struct pass *p)
{
	return copy_save(p->copy) == CTL_DONE ||
	       pass_end(p, COPY_FAILED, "%s can't be written", p->copy->directory);
}

static int run(const struct ctl_options *o, const struct copy *c, char *const argv[])
{
	return child_run(argv, o->json, child_limit_ns(c->options.rolling, c->options.max_time_ns),
			 o->timeout_ns);
}

static bool pass_run(struct pass *p, const char *what, char *const argv[])
{
	int status = run(p->ctl->options, p->copy, argv);

	if (status == 0)
		return true;
	pass_end(p, COPY_FAILED, "%s failed with status %d", what, status);
	/* The output was printed already, so only the report repeats it. */
	const size_t used = strlen(p->result->message);
	if (*child_last_output())
		snprintf(p->result->message + used, sizeof(p->result->message) - used, ": %s",
			 child_last_output());
	return false;
}

static bool pass_shell(struct pass *p, const char *what, const char *script)
{
	return !script || pass_run(p, what, (char *const[]){"/bin/sh", "-c", (char *)script, NULL});
}

static bool pass_test(void *ctx)
{
	struct pass *p = ctx;

	return pass_shell(p, "the test", p->copy->options.test);
}

bool copy_test(const struct ctl_options *o, const struct copy *c)
{
	char *const argv[] = {"/bin/sh", "-c", (char *)c->options.test, NULL};

	return !c->options.test || run(o, c, argv) == 0;
}

static void assign(struct copy_files *to, const struct copy_files *from)
{
	copy_files_free(to);
	copy_files_update(to, from);
}

/* Runs COMMAND for the old files. After a signal it still runs, but only for --timeout. */
static bool reload_old(const struct ctl_options *o, const struct copy *c)
{
	if (!ctl_interrupted())
		return run(o, c, c->options.command) == 0;
	ctl_defer_interrupts(true);
	int status = child_run(c->options.command, o->json, o->timeout_ns, o->timeout_ns);
	ctl_defer_interrupts(false);
	return status == 0;
}

/* Works like copy_recover. *loaded becomes true if COMMAND has succeeded with the old files. */
static int go_back(const struct ctl_options *o, struct copy *c, bool *loaded)
{
	bool ran;
	int error = copy_journal_undo(c, &ran);

	if (error)
		return error == -ENOENT ? CTL_DONE : CTL_REFUSED;
	ctl_message("the last good files are back in %s", c->local);
	if (ran && c->options.command && !(*loaded = reload_old(o, c))) {
		if (ctl_interrupted())
			return CTL_REFUSED;
		ctl_message("%s fails with the last good files too", c->options.command[0]);
	}
	assign(&c->base, &c->good);
	int status = copy_save(c);
	if (status == CTL_DONE)
		copy_journal_remove(c);
	return status;
}

int copy_recover(const struct ctl_options *o, struct copy *c)
{
	return go_back(o, c, &(bool){false});
}

int copy_repair(const struct copy *c)
{
	const int error = copy_journal_undo(c, &(bool){false});

	if (!error)
		ctl_message("the last good files are back in %s", c->local);
	return !error || error == -ENOENT ? CTL_DONE : CTL_REFUSED;
}

static bool pass_read(struct pass *p, int status)
{
	p->read_status = status;
	if (status != CTL_DONE)
		p->result->outcome = COPY_UNREAD;
	return status == CTL_DONE;
}

static bool pass_plan(struct pass *p)
{
	const struct copy *c = p->copy;
	const char *shared = c->options.shared;

	if (!pass_read(p, copy_source_fetch(p->ctl, c, p->result->revision, &p->source)))
		return false;
	p->result->revision = p->source.revision;
	const struct copy_file *want = copy_files_find(&p->source.files, "");
	if (p->source.refusal[0])
		return pass_end(p, COPY_REFUSED, "%s", p->source.refusal);
	if (!want)
		return pass_end(p, COPY_REFUSED, "%s is missing, so %s stays as it is", shared,
				c->local);
	if (copy_plan_make(c, &p->source, p->result->force, &p->plan) != CTL_DONE)
		return pass_end(p, COPY_REFUSED, "%s can't be read", c->local);
	const uint32_t type = p->plan.have.items[0].mode & S_IFMT;
	if (S_ISLNK(want->mode) || S_ISLNK(type))
		return pass_end(p, COPY_REFUSED, "%s is a link: give the path that it leads to",
				S_ISLNK(type) ? c->local : shared);
	if (type && type != (want->mode & S_IFMT))
		return pass_end(p, COPY_REFUSED, "%s and %s must be two files or two directories",
				shared, c->local);
	return true;
}

static bool pass_hold(struct pass *p)
{
	const struct copy *c = p->copy;
	const char *why = c->good.count ? "changed both here and in the cluster"
					: "differs from the shared file";

	if (p->plan.foreign)
		why = "differs, and the cluster was restored, or the node or the shared path is "
		      "another";
	if (!p->result->only_look)
		copy_files_tell(&p->plan.conflicts, c->local, why);
	pass_end(p, COPY_CONFLICT, "held back by a conflict in %s%s", c->local,
		 p->plan.conflicts.items[0].name);
	if (p->result->only_look)
		return false;
	if (c->good.count == 0)
		ctl_message("take the shared files with --force, or keep yours %sas "
			    "a variant NAME" COPY_VARIANT "%s",
			    p->plan.conflicts.items[0].name[0] ? "with --exclude or " : "",
			    p->source.node);
	else
		ctl_message("to take the shared files: tallyctl adopt %s --force", c->local);
	if (c->good.count > 0 && !p->source.mirror)
		ctl_message("to send yours: tallyctl publish %s --force%s", c->local,
			    p->plan.foreign ? " --all" : "");
	return false;
}

static void pass_tell_extra(const struct pass *p)
{
	struct copy_files all = {0}, extra = {0};

	copy_local_scan(p->copy, &all);
	for (size_t i = 0; i < all.count; i++)
		if (!copy_files_find(&p->source.files, all.items[i].name))
			copy_files_add(&extra, all.items[i].name, NULL);
	copy_files_tell(&extra, p->copy->local, "only on this machine, and kept");
	copy_files_free(&all);
	copy_files_free(&extra);
}

/* Names conflicts and local edits. Returns true if the pass goes on. */
static bool pass_judge(struct pass *p)
{
	struct copy_pass *r = p->result;
	const struct copy_files *edits = &p->plan.edits;

	if (!r->force && p->plan.conflicts.count > 0)
		return pass_hold(p);
	if (!r->force && edits->count > 0) {
		r->outcome = COPY_DRIFT;
		snprintf(r->message, sizeof(r->message), "%.200s%.200s%s: edited here",
			 p->copy->local, edits->items[0].name, edits->count > 1 ? " and more" : "");
	}
	if (r->only_look) {
		if (p->plan.runs || p->copy->origin != p->source.origin)
			r->outcome = COPY_PENDING;
		return false;
	}
	if (!r->force)
		copy_files_tell(edits, p->copy->local, "edited here, and kept");
	if (p->copy->good.count == 0)
		pass_tell_extra(p);
	return true;
}

static bool pass_may_try(struct pass *p)
{
	struct copy_pass *r = p->result;
	char message[sizeof(r->message)];

	if (!r->unasked || !p->plan.runs ||
	    !copy_is_rejected(p->copy, &p->source.files, message, sizeof(message)))
		return true;
	r->final = true;
	pass_end(p, COPY_FAILED, "%s", message);
	ctl_message("that was in an earlier pass; to try again: tallyctl adopt %s", p->copy->local);
	return false;
}

static bool pass_download(struct pass *p, const struct copy_file *f)
{
	struct writer bytes = {0};
	char *key = copy_source_key(p->copy, &p->source, f->name);
	bool done = pass_read(p, diff_download(p->ctl, (struct span){key, strlen(key)},
					       p->source.revision, &bytes)) &&
		    pass_stored(p, copy_content_put(p->copy, f, &bytes));

	free(key);
	writer_free(&bytes);
	return done;
}

/* Stores the contents of the new files and of those that they replace. The node is not needed
 * afterwards. */
static bool pass_gather(struct pass *p)
{
	struct copy *c = p->copy;

	for (size_t i = 0; i < p->plan.have.count; i++) {
		const struct copy_file *have = &p->plan.have.items[i];
		const struct copy_file *want = copy_files_find(&p->source.files, have->name);
		const bool changes = copy_files_find(&p->plan.changes, have->name);
		const bool same = copy_file_same(have, want);
		if (!changes && copy_file_same(want, copy_files_find(&c->good, have->name)))
			continue;
		if ((changes || same) && !pass_stored(p, copy_content_put_local(c, have)))
			return false;
		if (!same && want && copy_has_content(want->mode) && !pass_download(p, want))
			return false;
	}
	return pass_stored(p, copy_content_sync(c));
}

/* Checks that the files to replace are still those that the plan has seen. */
static bool pass_look_again(struct pass *p)
{
	struct copy_files now = {0};

	for (size_t i = 0; i < p->plan.changes.count; i++)
		copy_files_add(&now, p->plan.changes.items[i].name, NULL);
	bool same = copy_local_look(p->copy, &now) == CTL_DONE ||
		    pass_end(p, COPY_REFUSED, "%s can't be read", p->copy->local);
	for (size_t i = 0; i < now.count && same; i++) {
		const struct copy_file *f = &now.items[i];
		const struct copy_file *seen = copy_files_find(&p->plan.have, f->name);
		if (!copy_file_same(f, seen) || f->uid != seen->uid || f->gid != seen->gid)
			same = pass_end(p, COPY_CONFLICT, "%s%s was edited meanwhile",
					p->copy->local, f->name);
	}
	copy_files_free(&now);
	return same;
}

/* Saves an edit that --force replaces. Its name has its digest, so a retry adds no further file. */
static int keep_edit(const struct copy *c, const struct copy_file *f)
{
	char path[PATH_MAX + 256];
	struct writer bytes = {0};
	struct reader digest = reader_over(f->digest, sizeof(f->digest));

	if (!copy_has_content(f->mode))
		return 0;
	snprintf(path, sizeof(path), "%s/replaced/%.200s.%016" PRIx64, c->directory,
		 strrchr(f->name[0] ? f->name : c->local, '/') + 1, reader_u64(&digest));
	mkdirat(c->fd, "replaced", 0700);
	int error = copy_content_get(c, f, &bytes);
	if (!error)
		error = copy_write_file(AT_FDCWD, path, &bytes, true);
	if (!error && (error = dir_sync_parent(path)) == 0)
		ctl_message("your %s%s is kept as %s", c->local, f->name, path);
	writer_free(&bytes);
	return error;
}

/* Does all that precedes the first change of LOCAL. */
static bool pass_prepare(struct pass *p)
{
	struct copy *c = p->copy;

	if (c->options.test && p->plan.changes.count > 0 &&
	    !copy_view_test(c, &p->plan.changes, pass_test, p)) {
		ctl_message("nothing was installed in %s", c->local);
		return false;
	}
	for (size_t i = 0; i < p->plan.conflicts.count; i++)
		if (!pass_stored(p, keep_edit(c, &p->plan.conflicts.items[i])))
			return false;
	if (!pass_save(p) ||
	    !pass_stored(p, copy_journal_write(c, &p->plan.before, &p->plan.after)))
		return false;
	copy_install_await(c, &p->plan.changes);
	return pass_look_again(p);
}

static bool pass_install(struct pass *p)
{
	struct copy *c = p->copy;
	char *const *command = c->options.command;
	struct error why;

	const int error = copy_install(c, &p->plan.changes, &p->plan.have, false, &why);
	if (error)
		return pass_end(p, error == -ESTALE ? COPY_CONFLICT : COPY_FAILED, "%s", why.text);
	if (!pass_test(p))
		return false;
	if (command &&
	    !(pass_stored(p, copy_journal_note_command(c)) && pass_run(p, command[0], command)))
		return false;
	p->result->final = !pass_shell(p, "the verification", c->options.verify);
	return !p->result->final;
}

/* Makes the shared files the last good ones. After a failure, the journal stays. The next pass then
 * learns from the state file whether the install has finished. */
static bool pass_commit(struct pass *p)
{
	struct copy *c = p->copy;

	assign(&c->good, &p->source.files);
	assign(&c->base, &p->source.files);
	c->origin = p->source.origin;
	c->installs += p->plan.runs;
	return pass_save(p);
}

static void pass_act(struct pass *p)
{
	struct copy *c = p->copy;
	struct copy_pass *r = p->result;
	bool loaded = false;

	if (!pass_gather(p) || (p->plan.runs && !pass_prepare(p))) {
		copy_journal_remove(c);
	} else if (p->plan.runs && !pass_install(p)) {
		const bool rejected = r->final && !ctl_interrupted();
		int status = go_back(p->ctl->options, c, &loaded);
		if (rejected)
			copy_reject(c, &p->source.files, r->message);
		r->final |= loaded;
		if (status != CTL_DONE)
			return;
	} else if (!pass_commit(p) || !p->plan.runs) {
		return;
	} else {
		copy_journal_remove(c);
		r->installed = p->plan.changes.count;
		ctl_message("revision %" PRIu64 ": installed %zu change%s in %s%s%s", r->revision,
			    r->installed, r->installed == 1 ? "" : "s", c->local,
			    c->options.command ? ", and ran " : "",
			    c->options.command ? c->options.command[0] : "");
	}
	copy_content_prune(c, &c->good);
}

int copy_pass(struct ctl *ctl, struct copy *c, struct copy_pass *result)
{
	struct pass p = {.ctl = ctl, .copy = c, .result = result};

	if (copy_recover(ctl->options, c) != CTL_DONE)
		pass_end(&p, COPY_FAILED, "an unfinished install in %s can't be taken back",
			 c->local);
	else if (pass_plan(&p) && pass_judge(&p) && pass_may_try(&p))
		pass_act(&p);
	copy_plan_free(&p.plan);
	copy_source_free(&p.source);
	if (result->outcome == COPY_UNREAD)
		return p.read_status;
	return result->outcome <= COPY_PENDING ? CTL_DONE : CTL_REFUSED;
}

int copy_note_sent(struct copy *c, const struct copy_files *edits, uint64_t origin)
{
	int error = 0;

	copy_files_update(&c->base, edits);
	c->origin = origin;
	if (c->good.count > 0)
		return copy_save(c);
	for (size_t i = 0; i < c->base.count && !error; i++)
		error = copy_content_put_local(c, &c->base.items[i]);
	/* Without these contents, no files count as good until a pass has fetched them. */
	if (!error && copy_content_sync(c) == 0)
		assign(&c->good, &c->base);
	return copy_save(c);
}
