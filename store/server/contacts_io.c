/* contacts_io.c: sends the notes of contacts.h, and hands leadership over as they advise. */
#include "base/log.h"
#include "store/server/internal.h"

static void send_contact_notes(struct store *s, int64_t now_ns)
{
	bool fit = store_complete(s) && atomic_load(&s->disk_error) == 0 &&
		   !atomic_load(&s->disk_stalls) && !atomic_load(&s->closing);
	struct writer note = {0};
	for (const struct contact *to = s->contacts.of; to < s->contacts.of + RAFT_MEMBERS_MAX;
	     to++) {
		if (to->id == 0)
			continue;
		writer_clear(&note);
		contacts_encode_note(&s->contacts, to, fit, now_ns, &note);
		peer_net_send(s->net, to->id, PEER_CONTACTS, (struct span){note.data, note.size});
	}
	writer_free(&note);
}

void loop_watch_contacts(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	if (now_ns < s->contacts_due_ns)
		return;
	s->contacts_due_ns = now_ns + CONTACTS_NOTE_NS;
	if (!s->net || store_format(s) < MVCC_FORMAT_CHECKS)
		return;
	contacts_keep(&s->contacts, status);
	send_contact_notes(s, now_ns);
	const struct member *better =
		members_find(membership_now(s->membership),
			     contacts_better_leader(&s->contacts, status, now_ns));
	if (!better || raft_transfer(s->raft, better->id) < 0)
		return;
	log_warn("%s reaches members that this node does not, so it is asked to lead; check the "
		 "network of this node",
		 better->who.name);
	loop_wake(s);
}
