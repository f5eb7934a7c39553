/* Compares an address with the others of its interface. The list comes from rtnetlink(7), because
 * getifaddrs(3) omits the flags of an address. */
#include "ext/setup/ctl/own_address.h"

#include "cmd/tallyctl/ctl.h"

#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <unistd.h>

#define ADDRESSES_MAX 1024
#define IPV6_PREFIX_BYTES 8

struct local_address {
	struct ifaddrmsg info;
	uint8_t bytes[sizeof(struct in6_addr)];
	char text[HOST_PORT_NUMERIC_BYTES];
};

/* Decodes an RTM_NEWADDR message. Returns false if it has no usable address. */
static bool decode_address(struct nlmsghdr *message, struct local_address *out)
{
	struct ifaddrmsg *info = NLMSG_DATA(message);
	char host[INET6_ADDRSTRLEN] = "";
	ssize_t size = (ssize_t)IFA_PAYLOAD(message);

	/* On a point-to-point link, IFA_ADDRESS is the other end. */
	for (struct rtattr *a = IFA_RTA(info); RTA_OK(a, size); a = RTA_NEXT(a, size))
		if (a->rta_type == IFA_LOCAL || (a->rta_type == IFA_ADDRESS && !host[0]))
			inet_ntop(info->ifa_family, RTA_DATA(a), host, sizeof(host));
	out->info = *info;
	return inet_pton(info->ifa_family, host, out->bytes) == 1 &&
	       host_port_format(host, HOST_PORT_MEMBER, out->text, sizeof(out->text)) == 0;
}

/* Lists this machine's addresses in the kernel's order. Returns their number, or 0 on failure. */
static size_t list_addresses(uint8_t family, struct local_address out[ADDRESSES_MAX])
{
	const struct {
		struct nlmsghdr head;
		struct ifaddrmsg info;
	} request = {{.nlmsg_len = sizeof(request),
		      .nlmsg_type = RTM_GETADDR,
		      .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
		     {.ifa_family = family}};
	struct nlmsghdr reply[8192 / sizeof(struct nlmsghdr)];
	size_t count = 0;
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);

	if (fd < 0)
		return 0;
	/* The kernel queues each part of its reply during the call before, so none is missed. */
	send(fd, &request, sizeof(request), 0);
	for (ssize_t size; (size = recv(fd, reply, sizeof(reply), 0)) > 0;)
		for (struct nlmsghdr *m = reply; NLMSG_OK(m, size); m = NLMSG_NEXT(m, size))
			if (m->nlmsg_type == RTM_NEWADDR && count < ADDRESSES_MAX)
				count += decode_address(m, &out[count]);
	close(fd);
	return count;
}

/* Returns whether `a` is on this interface, can be routed, and is not about to expire. */
static bool is_stable_on(const struct local_address *a, uint32_t interface)
{
	/* In IPv4, the same bit marks a secondary address. */
	const int temporary = a->info.ifa_family == AF_INET6 ? IFA_F_TEMPORARY : 0;

	return a->info.ifa_index == interface && a->info.ifa_scope < RT_SCOPE_LINK &&
	       !(a->info.ifa_flags & (temporary | IFA_F_DEPRECATED | IFA_F_DADFAILED));
}

/* Returns whether `chosen` may have been added for a failover, next to the machine's own address
 * `other`. An address from DHCP or a router is not permanent, and does not float. IPv4 lists older
 * addresses first, and the oldest static one is normally the machine's own. IPv6 has no primary
 * address, and prefers the newest. */
static bool may_be_floating_ip(const struct local_address *chosen,
			       const struct local_address *other)
{
	const unsigned host_bits = chosen->info.ifa_family == AF_INET6 ? 128 : 32;

	/* keepalived and kube-vip add an address without a network, of any age and lifetime. */
	if (chosen->info.ifa_prefixlen == host_bits && other->info.ifa_prefixlen < host_bits &&
	    (other->info.ifa_flags & IFA_F_PERMANENT))
		return true;
	if (other == chosen || !(chosen->info.ifa_flags & IFA_F_PERMANENT))
		return false;
	return chosen->info.ifa_family == AF_INET6 || other < chosen ||
	       !(other->info.ifa_flags & IFA_F_PERMANENT);
}

/* Returns a stable address to use instead of `old`, preferably in the same network, or `old`. */
static const struct local_address *find_stable(const struct local_address *all, size_t count,
					       const struct local_address *old)
{
	const struct local_address *found = old;

	for (const struct local_address *a = all; a < all + count; a++)
		if (is_stable_on(a, old->info.ifa_index) &&
		    (found == old || memcmp(a->bytes, old->bytes, IPV6_PREFIX_BYTES) == 0))
			found = a;
	return found;
}

/* Replaces a temporary `address` by a stable one. Refuses one that may move to another machine. */
int own_address_choose(char address[HOST_PORT_NUMERIC_BYTES])
{
	static struct local_address all[ADDRESSES_MAX];
	const size_t count = list_addresses(address[0] == '[' ? AF_INET6 : AF_INET, all);
	const struct local_address *chosen = all, *end = all + count;

	while (chosen < end && strcmp(chosen->text, address) != 0)
		chosen++;
	if (chosen == end)
		return CTL_DONE;
	if (!is_stable_on(chosen, chosen->info.ifa_index))
		chosen = find_stable(all, count, chosen);
	for (const struct local_address *a = all; a < end; a++) {
		if (is_stable_on(a, chosen->info.ifa_index) && may_be_floating_ip(chosen, a))
			return ctl_refuse("this machine could use %s or %s: give --address with "
					  "one that never moves to another machine",
					  a->text, chosen->text);
	}
	memcpy(address, chosen->text, sizeof(chosen->text));
	return CTL_DONE;
}
