/* Runs tallyfs and systemctl for init, join and leave, and turns their failures into one line. */
#include "cmd/tallyctl/service/service.h"

#include "base/clock.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/progress.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK_MS 10
#define STOP_NS (60 * NS_PER_S)
#define SYSTEMCTL_NS (120 * NS_PER_S)
/* A unit that systemd has restarted counts as failed for this long, so a crash loop is noticed. */
#define CRASH_NS (15 * NS_PER_S)
#define LINE_BYTES 640

/* Starts a program in its own session, out of reach of Ctrl-C. `output` gets all its output. */
static int spawn(const char *const argv[], int output, pid_t *pid)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;

	signal(SIGCHLD, SIG_DFL); /* An inherited SIG_IGN would discard the exit status. */
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO);
	posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
	int rc = -posix_spawnp(pid, argv[0], &files, &attributes, (char *const *)argv, environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&files);
	return rc;
}

/* Copies the last line of a child's output into `line`, unless there is no output. */
static void read_last_line(int output, char line[LINE_BYTES])
{
	char text[LINE_BYTES];
	off_t end = lseek(output, 0, SEEK_END);
	ssize_t size =
		pread(output, text, LINE_BYTES - 1, end < LINE_BYTES ? 0 : end - LINE_BYTES + 1);

	if (size <= 0)
		return;
	text[size - (text[size - 1] == '\n')] = '\0';
	const char *newline = strrchr(text, '\n');
	snprintf(line, LINE_BYTES, "%s", newline ? newline + 1 : text);
}

/* Runs a program, and kills it once `give_up` returns true. Returns true if the program succeeds.
 * Otherwise `line` has its last line of output. */
static bool run_quietly(const char *const argv[], bool (*give_up)(const void *ctx), const void *ctx,
			char line[LINE_BYTES])
{
	int status = -1, output = memfd_create("output", MFD_CLOEXEC);
	const int64_t began_ns = clock_mono_ns();
	pid_t pid = 0;
	int error = output < 0 ? -errno : spawn(argv, output, &pid);

	snprintf(line, LINE_BYTES, "%.400s: %s", argv[0], error ? strerror(-error) : "no answer");
	while (!error && waitpid(pid, &status, WNOHANG) == 0) {
		if (give_up(ctx))
			kill(pid, SIGKILL);
		progress_wait(basename(argv[0]), began_ns);
		poll(NULL, 0, CHECK_MS);
	}
	progress_wait_end();
	if (output >= 0) {
		read_last_line(output, line);
		close(output);
	}
	return status == 0;
}

static bool deadline_has_passed(const void *deadline_ns)
{
	return clock_mono_ns() >= *(const int64_t *)deadline_ns;
}

static bool is_late_or_interrupted(const void *deadline_ns)
{
	return ctl_interrupted() || deadline_has_passed(deadline_ns);
}

/* Runs `systemctl VERB tallyfs@NAME`. With --now, enable also starts it, and disable stops it. */
static bool systemctl(const char *verb, const struct service_conf *c,
		      bool (*give_up)(const void *deadline_ns), char line[LINE_BYTES])
{
	int64_t deadline_ns = clock_mono_ns() + SYSTEMCTL_NS;
	char unit[sizeof(c->instance) + 16];

	snprintf(unit, sizeof(unit), "tallyfs@%s", c->instance);
	const char *now[] = {"systemctl", verb, "--now", unit, NULL};
	const char *plain[] = {"systemctl", verb, unit, NULL};
	return run_quietly(strcmp(verb, "stop") == 0 ? plain : now, give_up, &deadline_ns, line);
}

bool service_manager_runs(void)
{
	return access("/run/systemd/system", F_OK) == 0;
}

bool service_possible(const struct service_conf *c)
{
	return service_manager_runs() && geteuid() == 0 && strcmp(c->dir, SERVICE_CONF_DIR) == 0;
}

int service_enable(const struct service_conf *c)
{
	char line[LINE_BYTES];

	if (systemctl("enable", c, is_late_or_interrupted, line))
		return CTL_DONE;
	if (!ctl_interrupted())
		ctl_message("cannot start tallyfs@%s (see journalctl -t tallyfs, or give "
			    "--no-service): %s",
			    c->instance, line);
	return CTL_REFUSED;
}

void service_stop(const struct service_conf *c)
{
	char line[LINE_BYTES];

	systemctl("stop", c, deadline_has_passed, line);
}

void service_disable(const struct service_conf *c)
{
	char line[LINE_BYTES];

	systemctl("disable", c, deadline_has_passed, line);
}

int service_control(const char *verb, const char *unit)
{
	const int64_t deadline_ns = clock_mono_ns() + SYSTEMCTL_NS;
	char line[LINE_BYTES];

	if (run_quietly((const char *[]){"systemctl", verb, unit, NULL}, deadline_has_passed,
			&deadline_ns, line))
		return CTL_DONE;
	return ctl_refuse("cannot %s %s: %s", verb, unit, line);
}

bool program_succeeds(const char *const argv[])
{
	const int64_t deadline_ns = clock_mono_ns() + SYSTEMCTL_NS;
	char line[LINE_BYTES];

	return run_quietly(argv, deadline_has_passed, &deadline_ns, line);
}

bool service_is_enabled(const char *unit)
{
	return program_succeeds((const char *[]){"systemctl", "is-enabled", unit, NULL});
}

bool service_property(const char *unit, const char *name, char out[SERVICE_VALUE_BYTES],
		      struct error *why)
{
	const int64_t deadline_ns = clock_mono_ns() + SYSTEMCTL_NS;
	const char *const argv[] = {"systemctl", "show", "--value", "-p", name, "--", unit, NULL};
	char line[LINE_BYTES];
	const bool known = run_quietly(argv, deadline_has_passed, &deadline_ns, line);

	snprintf(out, SERVICE_VALUE_BYTES, "%.*s", SERVICE_VALUE_BYTES - 1, line);
	if (!known)
		error_set(why, "cannot ask systemd about %s: %s", unit, out);
	return known;
}

bool service_has(const char *unit, const char *name, const char *pattern)
{
	char value[SERVICE_VALUE_BYTES];

	return service_property(unit, name, value, NULL) &&
	       fnmatch(pattern, value, FNM_EXTMATCH) == 0;
}

bool service_is_disabled(const char *unit)
{
	return service_has(unit, "UnitFileState", "@(disabled|masked*)");
}

/* Detects a crash loop: with Restart=, a unit is "failed" only once it reaches its start limit. */
static bool has_just_crashed(const char *unit, bool is_starting)
{
	char started_us[SERVICE_VALUE_BYTES];

	if (!service_has(unit, "NRestarts", "[1-9]*"))
		return is_starting && service_has(unit, "SubState", "*auto-restart*");
	return is_starting ||
	       (service_property(unit, "InactiveExitTimestampMonotonic", started_us, NULL) &&
		clock_mono_ns() - strtoll(started_us, NULL, 10) * 1000 < CRASH_NS);
}

/* Judges a unit. One that is disabled, or that systemd says nothing about, counts as fine. */
enum service_health service_health(const char *unit)
{
	char state[SERVICE_VALUE_BYTES];

	if (!service_property(unit, "ActiveState", state, NULL))
		return SERVICE_FINE;
	if (strcmp(state, "inactive") == 0)
		return service_has(unit, "UnitFileState", "enabled") ? SERVICE_STOPPED
								     : SERVICE_STANDBY;
	const bool failed = strcmp(state, "failed") == 0 ||
			    has_just_crashed(unit, strcmp(state, "activating") == 0);
	if (!failed)
		return SERVICE_FINE;
	return service_is_disabled(unit) ? SERVICE_STANDBY : SERVICE_FAILED;
}

bool daemon_runs(const char *data)
{
	char path[PATH_MAX + 8];

	snprintf(path, sizeof(path), "%s/lock", data);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool locked = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) != 0;
	if (fd >= 0)
		close(fd);
	return locked;
}

struct launch {
	const char *data;
	void (*poll)(void *ctx);
	void *ctx;
};

/* Calls the poll hook, and returns true to give up. A signal counts only once the daemon has
 * recorded its process ID, so that the caller can stop the daemon. */
static bool launch_interrupted(const void *launch)
{
	const struct launch *l = launch;

	if (l->poll)
		l->poll(l->ctx);
	return ctl_interrupted() && pidfile_read_pid(l->data) > 0;
}

/* Returns the tallyfs that is next to this program, or else a name to look up in PATH. */
static const char *daemon_program(char path[PATH_MAX + 8])
{
	char self[PATH_MAX] = "";
	char *slash =
		readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? strrchr(self, '/') : NULL;

	if (!slash)
		return "tallyfs";
	*slash = '\0';
	snprintf(path, PATH_MAX + 8, "%s/tallyfs", self);
	return access(path, X_OK) == 0 ? path : "tallyfs";
}

int daemon_launch(const struct service_conf *c)
{
	return daemon_launch_polling(c, NULL, NULL);
}

int daemon_launch_polling(const struct service_conf *c, void (*poll_fn)(void *ctx), void *ctx)
{
	char program[PATH_MAX + 8], line[LINE_BYTES];
	const char *argv[] = {daemon_program(program),
			      "-o",
			      c->options,
			      c->data,
			      c->mountpoint[0] ? c->mountpoint : NULL,
			      NULL};

	if (run_quietly(argv, launch_interrupted, &(struct launch){c->data, poll_fn, ctx}, line))
		return CTL_DONE;
	if (!ctl_interrupted())
		ctl_message("the node failed to start: %s", line);
	return CTL_REFUSED;
}

int daemon_check_options(const struct service_conf *c)
{
	const int64_t deadline_ns = clock_mono_ns() + STOP_NS;
	char program[PATH_MAX + 8], line[LINE_BYTES];
	const char *argv[] = {daemon_program(program),
			      "--check",
			      "-o",
			      c->options,
			      c->data,
			      c->mountpoint[0] ? c->mountpoint : NULL,
			      NULL};

	if (run_quietly(argv, is_late_or_interrupted, &deadline_ns, line))
		return CTL_DONE;
	if (!ctl_interrupted())
		ctl_message("the node would not start: %s", line);
	return CTL_REFUSED;
}

int daemon_exec(const struct service_conf *c)
{
	char program[PATH_MAX + 8];
	const char *argv[] = {daemon_program(program),
			      "-f",
			      "-o",
			      c->options,
			      c->data,
			      c->mountpoint[0] ? c->mountpoint : NULL,
			      NULL};

	execvp(argv[0], (char *const *)argv);
	return ctl_refuse("%s: %s", argv[0], strerror(errno));
}

bool daemon_is_detached(const char *data)
{
	char path[64], *word = NULL;
	bool names_data = false, foreground = false;
	size_t size = 0;

	snprintf(path, sizeof(path), "/proc/%d/cmdline", pidfile_read_pid(data));
	FILE *f = fopen(path, "re");
	/* In a container, the daemon knows DATA by another path. */
	for (bool first = true; f && getdelim(&word, &size, '\0', f) > 0; first = false) {
		if (first && strcmp(basename(word), "tallyfs") != 0)
			break;
		names_data |= strcmp(word, data) == 0;
		foreground |= strcmp(word, "-f") == 0 || strcmp(word, "-d") == 0;
	}
	free(word);
	if (f)
		fclose(f);
	return names_data && !foreground;
}

int daemon_check_reachable(const char *data)
{
	if (!pidfile_read(data).hidden)
		return CTL_DONE;
	return ctl_refuse(
		"the daemon of %s runs in another PID namespace: run this command on the host",
		data);
}

int daemon_stop_for_restart(const char *data)
{
	int64_t deadline_ns = clock_mono_ns() + STOP_NS;
	int pid = 0;

	while (daemon_runs(data)) {
		if (daemon_check_reachable(data) != CTL_DONE)
			return CTL_REFUSED;
		/* A starting daemon locks its data directory before it records its process ID. So
		 * the ID is read again until it appears. */
		if (pid <= 0 && (pid = pidfile_read_pid(data)) > 0)
			kill(pid, SIGTERM);
		if (deadline_has_passed(&deadline_ns)) {
			if (pid > 0)
				ctl_message("timed out waiting for the daemon of %s to stop: kill "
					    "process %d",
					    data, pid);
			else
				ctl_message("timed out waiting for the daemon of %s to stop: find "
					    "its process ID with `pgrep -a tallyfs`, and kill it",
					    data);
			return CTL_NO_ANSWER;
		}
		poll(NULL, 0, CHECK_MS);
	}
	return CTL_DONE;
}
