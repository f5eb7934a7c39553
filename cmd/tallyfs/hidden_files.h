/* hidden_files.h: warns if a mount is about to hide local files. */
#ifndef TALLY_CMD_TALLYFS_HIDDEN_FILES_H
#define TALLY_CMD_TALLYFS_HIDDEN_FILES_H

/* Warns on stderr if the directory is not empty. Call this before the daemon forks. */
void hidden_files_warn(const char *mountpoint);

#endif
