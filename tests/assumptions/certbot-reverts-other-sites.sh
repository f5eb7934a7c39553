#!/bin/sh
# certbot 2.1.0's nginx plugin reverts edits to unrelated sites that are saved during a challenge.
#
# Expected: certbot edits nginx.conf and the site of the certificate, and restores those two.
#
# Seen: it also restores the file of another site, which it never changed. An edit that was saved
# there in the meantime is lost, and certbot succeeds.
#
# Why it matters: a copy with `--edits publish` took the restored file for a new edit, and sent it
# to all machines. Copies therefore wait for certbot's lock.
#
# Version: python3-certbot-nginx 2.1.0-2 (Debian 12). The output is at the end of this file.
#
# Needs root and mmdebstrap. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" bookworm "$tmp/tree" \
	python3-certbot-nginx=2.1.0-2 pebble openssl iproute2
cd "$tmp"

for site in www other; do
	echo "server { listen 80; server_name $site.example.com; return 200 old; }" \
		>tree/etc/nginx/conf.d/$site.conf
done
rm tree/etc/nginx/sites-enabled/default
echo '{"pebble": {"listenAddress": ":14000", "certificate": "/crt", "privateKey": "/key"}}' \
	>tree/pebble.json
# certbot reloads nginx when the challenge begins, so this wrapper makes the edit at that moment.
cat >tree/nginx <<'END'
#!/bin/sh
case $* in *reload)
	[ -e /edited ] || sed -i 's/old/new/w /edited' /etc/nginx/conf.d/other.conf
esac
exec /usr/sbin/nginx "$@"
END
chmod +x tree/nginx
unshare --net --pid --fork chroot tree timeout 120 sh -ec 'ip link set lo up; nginx
	openssl req -x509 -noenc -subj /CN=pebble -keyout /key -out /crt
	PEBBLE_VA_ALWAYS_VALID=1 PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 \
		pebble -config /pebble.json &
	until ss -ltn | grep -q :14000; do sleep 0.1; done
	certbot certonly -n --nginx --nginx-ctl /nginx -d www.example.com --agree-tos \
		--register-unsafely-without-email --no-verify-ssl \
		--server https://127.0.0.1:14000/dir' >log 2>&1 || { cat log; exit 1; }

echo "saved: $(cat tree/edited)
after: $(cat tree/etc/nginx/conf.d/other.conf)" | tee seen
diff - seen <<'END'
saved: server { listen 80; server_name other.example.com; return 200 new; }
after: server { listen 80; server_name other.example.com; return 200 old; }
END
