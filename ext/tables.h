/* tables.h: the features' parts of the state machine, which a plan has as p->ext. */
#ifndef TALLY_EXT_TABLES_H
#define TALLY_EXT_TABLES_H

struct ext_tables {
	struct plan_etcd *etcd;
	struct plan_label *label;
};

#endif
