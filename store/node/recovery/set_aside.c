/* set_aside.c: decides what happens to a log and a store that the node has given up. */
#include "store/node/recovery/set_aside.h"

#include "base/log.h"
#include "store/datadir.h"

/* Keeps set-aside data for good, unless another member voted too and so has all its changes. */
int set_aside_keep_if_unique(const struct identity *me, const char *data)
{
	return me->voting == VOTING_SHARED ? 0 : datadir_keep_aside(data);
}

int set_aside_clear(const struct identity *me, const char *data)
{
	int rc = set_aside_keep_if_unique(me, data);
	if (rc == 0)
		datadir_drop_aside(data);
	return rc;
}

int set_aside_data(const struct identity *me, const char *data)
{
	int rc = set_aside_clear(me, data);
	if (rc == 0)
		rc = datadir_set_aside(data);
	if (rc < 0)
		return rc;
	log_warn("the old data is now in %s/" DATADIR_STORE_ASIDE " and " DATADIR_LOG_ASIDE
		 ", and the other members are asked for a copy",
		 data);
	if (me->voting == VOTING_ALONE)
		log_warn("this node had the only vote, so the other members may lack some of its "
			 "changes; the old data is kept, see tallyctl doctor");
	return 0;
}
