"""Runs the examples for podman, compose, Kubernetes and Ansible in docs/examples as they are.

    deployments.py BUILD IMAGE [EXAMPLE...]

BUILD has the programs for the machines, and IMAGE is the archive of tallyfs's image. Each example
runs in namespaces and a cgroup of its own, and keeps its files in memory. No example sets a
parameter of the host's kernel, or asks a registry. See tests/system/README.md.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import daemons
import playbook
from machines import HERE, Machine, install, isolate, shell

BUILD, IMAGE = (Path(name).resolve() for name in sys.argv[1:3])
EXAMPLES = HERE.parents[1] / "docs/examples"
WORK = Path("/var/tmp")
WAIT_S = 120
MEMBERS = "n1", "n2", "n3"
KUBERNETES = "kubelet", "kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler"
n = {}  # the machines, by their names


def attempt(script):
    return subprocess.run(["sh", "-ec", script], stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=2 * WAIT_S)


def run(script):
    result = attempt(script)
    assert result.returncode == 0, f"{script}\n{result.stdout}{result.stderr}"
    return result.stdout.strip()


def until(script):
    end = time.monotonic() + WAIT_S
    while (result := attempt(script)).returncode != 0:
        assert time.monotonic() < end, f"never true: {script}\n{result.stdout}{result.stderr}"
        time.sleep(0.3)
    return result.stdout.strip()


def start(name, command):
    daemons.spawn(["sh", "-c", "exec " + command], f"{name}.log")


def passed(what):
    print(f"  {what}", flush=True)


def prepare_containers():
    """Gives podman empty directories, and the images localhost/tallyfs and localhost/busybox."""
    shell("""awk '$3 ~ /^fuse\\./ { print $2 }' /proc/mounts | xargs -r umount -lci
        for dir in /run /var/lib /var/log /srv /dev/shm; do
            mount -t tmpfs -o mode=755 tmpfs $dir
        done
        umount -l /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup
        mkdir /sys/fs/cgroup/test
        for pid in 1 $PPID; do echo $pid >/sys/fs/cgroup/test/cgroup.procs; done
        for dir in /proc/sys/vm /proc/sys/kernel; do mount --bind -o ro $dir $dir; done
        mount --make-rshared /""")
    Path("containers.conf").write_text(f"""
        [containers]
        pids_limit = 0
        default_ulimits = []
        log_driver = "k8s-file"
        [network]
        network_backend = "netavark"
        network_config_dir = "{WORK}/networks"
        [engine]
        runtime = "runc"
        cgroup_manager = "cgroupfs"
        events_logger = "file"
        """)
    os.environ["CONTAINERS_CONF"] = f"{WORK}/containers.conf"
    image = run(f"podman load -q -i {IMAGE}").split()[-1]
    run(f"""podman tag {image} localhost/tallyfs
        mkdir -p busybox/bin; cp /bin/busybox busybox/bin
        chroot busybox /bin/busybox --install -s /bin
        tar -C busybox -c . |
            podman import -c ENV=PATH=/bin -c 'CMD=["sleep","inf"]' - localhost/busybox""")


def saves(app):
    return re.findall(r"^saved (\S+)$", run(f"podman logs {app}"), re.M)


def await_saves(app):
    count = len(saves(app)) + 5
    until(f"[ $(podman logs {app} 2>/dev/null | grep -c ^read) -ge {count} ]")


def healthy(container):
    until(f"podman exec {container} tallyctl status --health")


def check_saves(app):
    """Each member has each save that the application got acknowledged, and no read was wrong."""
    await_saves(app)
    names = saves(app)
    for member in MEMBERS:
        until(f"ls /srv/tallyfs/{member}/shared/app")
        for name in names:
            assert Path(f"/srv/tallyfs/{member}/shared/app/{name}").read_text() == name + "\n"
    for name, text in re.findall(r"^read (\S+): (.*)$", run(f"podman logs {app}"), re.M):
        assert name == text, f"the application read {text!r} from {name}"
    return len(names)


def replace_each_member(container, app, replace):
    def address(member):
        return run("podman inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "
                   + container(member))

    started = run(f"podman inspect -f '{{{{.State.StartedAt}}}}' {app}")
    for member in MEMBERS:
        await_saves(app)
        old = address(member)
        replace(member)
        healthy(container(member))
        assert address(member) not in ("", old)
        passed(f"{member} went from {old} to {address(member)}")
    assert run(f"podman inspect -f '{{{{.State.StartedAt}}}}' {app}") == started
    passed(f"all members have all {check_saves(app)} acknowledged saves")


def refuses_saves_while_away(app):
    result = attempt(f"podman exec {app} touch /mnt/shared/lost")
    assert "not permitted" in result.stderr, f"a save went to the host's disk: {result.stderr}"


def only_tools_read_old_versions(app):
    """The reader is another user than the node's, whom only SYS_PTRACE lets it inspect."""
    run("cd /srv/tallyfs/n1/shared; echo old >page; echo new >page")
    assert run(f"podman exec -u 1000 {app} cat /mnt/shared/page@-1") == "old"
    assert run("cat /srv/tallyfs/n1/shared/page@-1") == "old"
    run(f"podman exec -d {app} httpd -f -p 127.0.0.1:8080 -h /mnt/shared")
    fetch = f"podman exec {app} wget -qO- http://127.0.0.1:8080/page"
    assert until(fetch) == "new"
    assert "404" in attempt(fetch + "@-1").stderr, "a web server has sent an old version"
    passed("tools read an old version, and a web server does not")


def podman():
    prepare_containers()
    script = f"sh {EXAMPLES}/podman.sh"
    run(f"{script} create")
    only_tools_read_old_versions("app")
    replace_each_member(str, "app", lambda member: run(f"{script} start {member}"))
    errors = attempt("podman logs app").stderr
    assert not errors, f"a call failed in spite of the keeper: {errors}"

    run("podman kill n2-keeper")
    run(f"{script} start n2 retain=3d")
    assert run("podman inspect -f '{{.State.Running}}' n2-keeper") == "true"
    run("grep retain=3d $(podman volume inspect -f '{{.Mountpoint}}' n2)/config/shared.conf")
    passed("n2 got a new keeper and a new option")

    run("podman stop n1 n1-keeper; podman rm n1 n1-keeper; podman volume rm n1")
    refuses_saves_while_away("app")
    assert attempt(f"{script} start n1").returncode != 0
    assert "token" in run("podman logs n1 2>&1").lower()
    assert not os.path.exists("/srv/tallyfs/n1/shared/@status")
    run(f"{script} join n1 n2")
    passed(f"the wiped n1 made no cluster, and came back to {check_saves('app')} saves")


def compose():
    prepare_containers()
    start("podman", "podman system service -t 0 unix:///run/podman.sock")
    os.environ.update(DOCKER_HOST="unix:///run/podman.sock", COMPOSE_PROJECT_NAME="x")
    until("[ -S /run/podman.sock ]")
    run(f"cp {EXAMPLES}/compose.yaml {EXAMPLES}/app.sh .")
    container = "x_{}_1".format
    # The commands come out of the file's head.
    for command in re.findall(r"^#   (.+?)(?:   .*)?$", Path("compose.yaml").read_text(), re.M):
        run(command)
        for member in MEMBERS if "up -d" in command else ():
            healthy(container(member))
            if not command.startswith("docker-compose"):
                result = attempt(f"touch /srv/tallyfs/{member}/shared/early")
                assert "Read-only" in result.stderr, "a member without `existing` took a save"
    only_tools_read_old_versions("x_app_1")
    replace_each_member(container, "x_app_1",
                        lambda member: run(f"docker-compose up -d --force-recreate {member}"))

    run("docker-compose rm -sf n1; podman volume rm x_n1")
    refuses_saves_while_away("x_app_1")
    run("docker-compose up -d n1")
    passed(f"the wiped n1 came back to {check_saves('x_app_1')} saves")

    # Two empty members are a majority, so only `existing` keeps them from making a cluster.
    run("""docker-compose stop n1 n2 n3; docker-compose rm -f n1 n2; podman volume rm x_n1 x_n2
           docker-compose up -d n1 n2""")
    for member in "n1", "n2":
        until(f"podman logs {container(member)} 2>&1 | grep 'has lost its data'")
        assert attempt(f"podman exec {container(member)} tallyctl put second cluster").returncode
    passed("the wiped n1 and n2 made no cluster")


def start_kubernetes():
    """Starts one node with all of Kubernetes but its proxy. A tallyfs node stands in for etcd."""
    Path("containerd.toml").write_text(f"""version = 2
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "localhost/busybox:latest"
        disable_cgroup = true
        disable_apparmor = true
        restrict_oom_score_adj = true
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{WORK}/cni"}}
        [plugins."io.containerd.internal.v1.opt"]
        path = "{WORK}/opt"
        """)
    os.mkdir("cni")
    Path("cni/pods.conf").write_text(json.dumps({
        "cniVersion": "0.4.0", "name": "pods", "type": "ptp",
        "ipam": {"type": "host-local", "subnet": "10.1.0.0/24"}}))
    Path("kubelet.json").write_text(json.dumps({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"}, "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [], "failSwapOn": False, "makeIPTablesUtilChains": False,
        "localStorageCapacityIsolation": False, "volumePluginDir": f"{WORK}/plugins",
        "resolvConf": ""}))
    os.environ["KUBECONFIG"] = f"{WORK}/kubeconfig"
    run("""ip link set lo up; ip address add 10.0.0.254/24 dev switch
        openssl genrsa -out accounts.key; echo secret,admin,1,system:masters >tokens
        kubectl config set-cluster x --server https://10.0.0.254:6443 --insecure-skip-tls-verify
        kubectl config set-credentials x --token secret
        kubectl config set-context x --cluster x --user x; kubectl config use-context x""")
    # The kubelet insists on these values, and must not set them on the host.
    values = {"kernel/panic": 10, "kernel/panic_on_oops": 1, "vm/overcommit_memory": 1}
    for name, value in values.items():
        run(f"file=$(mktemp -p .); echo {value} >$file; mount --bind $file /proc/sys/{name}")
    start("containerd", "containerd -c containerd.toml")
    daemons.spawn(daemons.tallyfs_command(BUILD / "tallyfs", "etcd", None,
                                          "etcd=127.0.0.1:2379,etcd_tls=off"), "etcd.log")
    start("apiserver", """kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs \
        --advertise-address 10.0.0.254 --service-cluster-ip-range 10.2.0.0/24 \
        --token-auth-file tokens --service-account-issuer x --allow-privileged \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
        --kubelet-preferred-address-types InternalIP""")
    until("ctr version")
    for image in "tallyfs", "busybox":
        run(f"podman save localhost/{image} | ctr -n k8s.io images import -")
    until("kubectl get --raw /readyz")
    for part in "controller-manager", "scheduler":
        start(part, f"kube-{part} --kubeconfig kubeconfig --leader-elect=false --secure-port 0"
              + (f" --flex-volume-plugin-dir {WORK}/plugins" if part != "scheduler" else ""))
    start("kubelet", "kubelet --config kubelet.json --kubeconfig kubeconfig --node-ip 10.0.0.254 "
          "--hostname-override node")
    until("kubectl get serviceaccount default; kubectl wait --for condition=Ready node/node")


def kubernetes():
    def pod_reads(text):
        n["n1"].run(f"echo {text} >/etc/shared/motd")
        until(f"kubectl logs app --tail 1 | grep -x {text}")

    def mirror():
        return run("kubectl get pods -l app=tallyfs -o name")

    def app():
        return run("kubectl get pod app -o 'jsonpath={..containerID} {..restartCount}'")

    os.mkdir("machines")
    install(WORK / "machines", BUILD)
    n["n1"] = Machine(1, "", WORK / "machines", None, None)
    n["n1"].run("mkdir -p /run/systemd/system")
    prepare_containers()
    start_kubernetes()
    n["n1"].run("tallyctl init /etc/shared --address 10.0.0.1")
    token = n["n1"].run("tallyctl token --mirror pods --ttl 366d 2>/dev/null").split()[-1]
    run(f"""kubectl create secret generic tallyfs --from-literal token={token}
            kubectl apply -f {EXAMPLES}/daemonset.yaml""")
    pod_reads("first")
    pod_reads("second")
    passed("the pod reads a new save")

    old_mirror, old_app = mirror(), app()
    run(f"""kubectl rollout restart daemonset tallyfs
            kubectl rollout status daemonset tallyfs --timeout {WAIT_S}s""")
    assert mirror() != old_mirror
    pod_reads("third")
    passed("the pod reads a new save after a roll-out")

    n["n1"].run("systemctl stop tallyfs-keeper@shared")
    run(f"""kubectl delete daemonset tallyfs --cascade=foreground; rm -r /var/lib/tallyfs-pods
            kubectl apply -f {EXAMPLES}/daemonset.yaml""")
    until("kubectl get pods -l app=tallyfs -o 'jsonpath={..terminated.exitCode}' | grep '[1-9]'")
    assert not os.listdir("/srv/tallyfs/shared")
    n["n1"].run("systemctl start tallyfs@shared")
    pod_reads("fourth")
    assert app() == old_app
    passed("the wiped node made no cluster, and came back when the member did")


def ansible():
    playbook.check(n, WORK, BUILD, os.environ["TREE"])


def show_logs():
    print(attempt("""set +e; tail -n 15 *.log /var/log/pods/*/*/*.log | cut -c -300
        [ -z "$KUBECONFIG" ] || kubectl get events
        [ -z "$CONTAINERS_CONF" ] || for name in $(podman ps -a --format '{{.Names}}'); do
            echo "==> $name"; podman logs --tail 15 $name 2>&1
        done""").stdout)
    for name, machine in n.items():
        print(f"==> {name}", machine.attempt("journalctl | tail -n 15")[1], sep="\n")


def run_isolated(example):
    isolate(WORK)
    # The first process stays behind, and reaps the orphans that container engines leave.
    if child := os.fork():
        while (ended := os.wait())[0] != child:
            pass
        sys.exit(ended[1] != 0)
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ["HOME"] = str(WORK)
    os.chdir(WORK)
    try:
        example()
    except Exception:
        show_logs()
        raise


def run_in_namespaces(name):
    """An engine needs a cgroup to stop a container that shares the host's PID namespace."""
    own = run("findmnt -fnt cgroup2 -o TARGET") + run("sed -n 's/^0:://p' /proc/self/cgroup")
    cgroup = tempfile.mkdtemp(prefix="tallyfs-", dir=own)
    try:
        return subprocess.call([
            "sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', cgroup,
            "unshare", "--pid", "--net", "--ipc", "--uts", "--cgroup", "--mount-proc",
            "--kill-child", sys.executable, "-B", __file__, BUILD, IMAGE, name])
    finally:
        until(f"find {cgroup} -depth -type d -delete")


def main():
    examples = {example.__name__: example for example in (podman, compose, kubernetes, ansible)}
    if os.getpid() == 1:
        return run_isolated(examples[sys.argv[3]])
    results = []
    for name in sys.argv[3:] or examples:
        began = time.monotonic()
        missing = [program for program in (*KUBERNETES, "containerd", "/usr/lib/cni/ptp")
                   if name == "kubernetes" and not shutil.which(program)]
        if missing:
            results.append("SKIP")
            print(f"SKIP {name}: not installed: {' '.join(missing)}", flush=True)
            continue
        # The example can't see the host's WORK, which TMPDIR might name.
        with tempfile.TemporaryDirectory(dir="/tmp") as scratch:
            if name == "ansible":
                os.environ["TREE"] = playbook.bootstrap(os.environ.get("DEBIAN_CACHE") or scratch)
            results.append("FAIL" if run_in_namespaces(name) else "PASS")
        print(f"{results[-1]} {name:12} {time.monotonic() - began:5.1f} s", flush=True)
    print("{} passed, {} failed, {} skipped".format(*map(results.count, ("PASS", "FAIL", "SKIP"))))
    sys.exit("FAIL" in results)


main()
