/*
 * service.h: starts and stops the daemon of a node, by itself or as a systemd service. Functions
 * that return an int return an enum ctl_exit, and have printed any error.
 */
#ifndef TALLY_CMD_TALLYCTL_SERVICE_SERVICE_H
#define TALLY_CMD_TALLYCTL_SERVICE_SERVICE_H

#include "base/error.h"
#include "cmd/tallyctl/service/service_conf.h"

/* Returns true if systemd runs, by the test of sd_booted(3). */
bool service_manager_runs(void);
/* Returns true if systemd runs, and its units would read this configuration. */
bool service_possible(const struct service_conf *c);
/* Enables and starts tallyfs@NAME, and waits until the node is ready. */
int service_enable(const struct service_conf *c);
/* Stops tallyfs@NAME, but not the keeper of its mount. Prints nothing. */
void service_stop(const struct service_conf *c);
/* Stops and disables tallyfs@NAME. The service need not run. Prints nothing. */
void service_disable(const struct service_conf *c);
/* Runs `systemctl VERB UNIT` for any unit. */
int service_control(const char *verb, const char *unit);
bool service_is_enabled(const char *unit);
/* Runs a program with a time limit, discards its output, and returns true if it exits with 0. */
bool program_succeeds(const char *const argv[]);
/* Asks for a property of any unit, such as "ActiveState". Prints nothing. */
#define SERVICE_VALUE_BYTES 128
bool service_property(const char *unit, const char *name, char out[SERVICE_VALUE_BYTES],
		      struct error *why);
/* Returns true if systemd answers, and the property matches a pattern such as "@(a|b*)". */
bool service_has(const char *unit, const char *name, const char *pattern);

enum service_health {
	SERVICE_FINE,    /* It runs, or is unknown. */
	SERVICE_STANDBY, /* It is down, and need not run on this machine. */
	SERVICE_STOPPED, /* It is enabled, but inactive. */
	SERVICE_FAILED   /* It is not disabled, and has failed, or has crashed seconds ago. */
};

enum service_health service_health(const char *unit);
/* Returns true if somebody else decides where the unit runs, for example Pacemaker. */
bool service_is_disabled(const char *unit);

/* Returns true if a daemon holds the lock on this data directory. */
bool daemon_runs(const char *data);
/* Starts the daemon in the background, and waits until it has mounted. The daemon itself gives up
 * if it makes no progress. After a signal, the daemon can be left running. */
int daemon_launch(const struct service_conf *c);
/* Works like daemon_launch, and calls `poll_fn` every few milliseconds while it waits. */
int daemon_launch_polling(const struct service_conf *c, void (*poll_fn)(void *ctx), void *ctx);
/* Asks the daemon's program whether it understands the options. Changes nothing. */
int daemon_check_options(const struct service_conf *c);
/* Replaces this process by the daemon, in the foreground. Returns only after an error. */
int daemon_exec(const struct service_conf *c);
/* Returns true if the daemon of this data directory runs in the background. Any other daemon
 * belongs to a service, a terminal or a container. */
bool daemon_is_detached(const char *data);
/* Refuses a daemon that this process can't signal, because it runs in another PID namespace. */
int daemon_check_reachable(const char *data);
/* Stops the daemon of this data directory, if one runs, and waits until it exits. */
int daemon_stop_for_restart(const char *data);

#endif
