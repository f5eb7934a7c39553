/* datadir.h: the store's folders under DATA. Private to store/.
 *
 *	store      the store
 *	store.new  a snapshot that is being received, or is whole and waits for its turn
 *	store.old  what a snapshot has replaced, until it is removed
 *	wal        the log
 *	wal.damaged, store.damaged   what could not be read, until the node has a new place in its cluster
 *
 * The switch is two renames. A crash between them leaves no `store`: the next start makes the
 * second one. The same goes for setting log and store aside. */
#ifndef TALLY_STORE_DATADIR_H
#define TALLY_STORE_DATADIR_H

#include <stddef.h>

/* The name of a store's folder: FOLDER_STORE and so on below DATA. */
#define FOLDER_STORE "store"
#define FOLDER_NEW "store.new"
#define FOLDER_OLD "store.old"
#define FOLDER_LOG "wal"
#define FOLDER_LOG_ASIDE "wal.damaged"
#define FOLDER_STORE_ASIDE "store.damaged"
#define FOLDER_PATH_BYTES 4200
void folder_path(const char *data, const char *folder, char path[FOLDER_PATH_BYTES]);

/* Removes a folder and the files in it. Best effort: what cannot be removed stays. */
void folder_remove(const char *data, const char *folder);

/* Makes store.new the store, durably. Both may be open. */
int folders_switch(const char *data);
/* Removes store.old. */
int folders_drop_old(const char *data);
/* The log or the store cannot be read: both give way, durably, so that this node has lost its data.
 * What was aside before is removed. */
int folders_set_aside(const char *data);
/* What is aside takes its place again, durably. For a node without a log, whose store is thus
 * empty. */
int folders_put_back(const char *data);
/* Removes what is aside. */
void folders_drop_aside(const char *data);
/* At the start: ends a switch that was interrupted, or a setting aside, and removes what a switch
 * has replaced. */
int folders_settle(const char *data);

#endif
