# shellcheck shell=bash
# The static programs have no stubs, and load no code of the host. run.sh starts this script.

# Prints the functions that do nothing but abort. The parts that gcc splits off have a dot.
stubs() {
	"$CPU-linux-gnu-objdump" -d --no-show-raw-insn "$1" | awk '
	/^[0-9a-f]+ <.*>:$/ { name = $2; open = name !~ /\./; next }
	!open || NF < 2 { next }
	/<abort>$/ && $2 ~ /^(call|jmp|bl?)$/ || $2 ~ /^(ud2|brk)$/ { print name; open = 0 }
	$2 ~ /^(j|call|ret|b$|b\.|bl|br|cb|tb|syscall|svc)/ { open = 0 }'
}

# users MAP PATTERN prints the objects that define or use these symbols.
users() {
	awk -v pattern="^($2)$" '/^Cross Reference Table/ { table = 1 }
	table && /^[^ ]/ { symbol = $1; sub(/@.*/, "", symbol) }
	table && NF && symbol ~ pattern && $NF ~ /[.]o/ { print $NF }' "$1"
}

# This program has both faults, which shows that the checks can find them.
cat >control.c <<'END'
#include <pwd.h>
#include <stdlib.h>
void stub(void) { abort(); }
int main(void) { getpwuid(0); }
END
"$CPU-linux-gnu-gcc" -O2 -static -o control control.c
stubs control >control.stubs
grep -x '<stub>:' control.stubs

for program in "$STATIC"/tally{fs,ctl}; do
	$QEMU "$program" --version | grep -F "$VERSION"
	readelf -ldW "$program" >headers
	grep 'Flags:.* PIE' headers
	grep GNU_RELRO headers
	[ -z "$(grep -E 'INTERP|NEEDED' headers)" ]
	# Every static program has the few functions of this kind that glibc and libgcc have.
	# nanomsg calls nn_err_abort when an assertion fails.
	stubs "$program.debug" >stubs
	[ -z "$(grep -vxF -f control.stubs -e "<nn_err_abort>:" stubs)" ]
	nm "$program.debug" >symbols
	[ -z "$(grep p11_kit_ symbols)" ]
	# Only the high-level API of libfuse can load modules and converters, and we don't call it.
	# glibc loads converters for locales too. tallyctl uses only C.UTF-8, which needs none.
	users "$program.map" malloc | grep -c /libc.a
	[ -z "$(users "$program.map" 'dlm?open|iconv_open|setlocale' |
		grep -Ev '/lib(c|fuse3)\.a\(')" ]
	[ -z "$(users "$program.map" '_?fuse_(new|main).*' | grep -Fv '/libfuse3.a(')" ]
done

for database in passwd group shadow initgroups hosts services protocols; do
	echo "$database: planted files"
done >nsswitch.conf
mount --bind nsswitch.conf /etc/nsswitch.conf
traced() { LC_ALL=de_DE.ISO-8859-1 strace -f -A -o "$1" -e trace=openat $QEMU "${@:2}"; }
# Under qemu, which is dynamic, only modules count. The list of converters is no code.
loaded='libnss_|gconv/.*\.so'
[ -n "$QEMU" ] || loaded="$loaded|\.so"
traced control.trace ./control
grep libnss_planted control.trace

# The node resolves names, mounts, compresses, and serves etcd's API with TLS.
mkdir -m 700 tls mount
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
	-addext subjectAltName=DNS:localhost -keyout tls/server.key -out tls/server.crt
cp tls/server.crt tls/ca.crt
(umask 077; openssl rand -hex 32 >key)
traced trace "$STATIC/tallyfs" -f data mount \
	-o "name=n1,cluster=n1=localhost:7701,secret=$PWD/key" \
	-o "client=localhost:7800,etcd=localhost:2379,etcd_tls=$PWD/tls" &
daemon=$!
timeout 60 sh -c 'until mountpoint -q mount; do sleep 0.1; done'
ctl() { traced trace "$STATIC/tallyctl" --endpoints localhost:7800 --secret key "$@"; }
echo green >mount/colour
[ "$(ctl get colour)" = green ]
ctl log colour | grep root
ctl status
curl -fsS --noproxy '*' --cacert tls/ca.crt --cert tls/server.crt --key tls/server.key \
	https://localhost:2379/v3/kv/range -d "{\"key\": \"$(printf colour | base64)\"}" |
	grep "$(echo green | base64)"
umount mount
wait $daemon
grep /etc/hosts trace
grep /etc/passwd trace
[ -z "$(grep -E "$loaded" trace)" ]
