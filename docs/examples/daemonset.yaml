# A mirror on each node, and a pod that reads its files. The members run outside Kubernetes.
#
#   tallyctl token --mirror pods --ttl 366d                       on a member
#   kubectl create secret generic tallyfs --from-literal token=TOKEN
#   kubectl apply -f daemonset.yaml
#
# A mirror can't make a cluster. A node that has lost its disk joins again with the token.
# See ../install.md.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: tallyfs}
spec:
  selector: {matchLabels: {app: tallyfs}}
  template:
    metadata: {labels: {app: tallyfs}}
    spec:
      hostPID: true
      hostNetwork: true # The mirror then needs no pod network, and serves before that is up.
      automountServiceAccountToken: false
      tolerations: [{operator: Exists}]
      containers:
      - name: mirror
        image: localhost/tallyfs
        imagePullPolicy: IfNotPresent
        command: [tallyctl, join, /mnt/shared, --foreground]
        securityContext: {privileged: true} # Kubernetes demands this for Bidirectional.
        env:
        - {name: TALLYCTL_TOKEN, valueFrom: {secretKeyRef: {name: tallyfs, key: token}}}
        - {name: TALLYCTL_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: TALLYCTL_OPTIONS, value: "inotify,metrics=127.0.0.1:9701"}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: 9701, path: /readyz}, periodSeconds: 2}
        volumeMounts:
        - {name: data, mountPath: /var/lib/tallyfs}
        - {name: files, mountPath: /mnt, mountPropagation: Bidirectional}
      volumes:
      - {name: data, hostPath: {path: /var/lib/tallyfs-pods, type: DirectoryOrCreate}}
      - {name: files, hostPath: {path: /srv/tallyfs, type: DirectoryOrCreate}}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: localhost/busybox
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "trap exit TERM; while sleep 1; do cat /mnt/shared/motd; done"]
    # The pod is not ready while the mirror is away.
    readinessProbe: {exec: {command: [ls, /mnt/shared/motd]}, periodSeconds: 2}
    # The pod gets the parent of the mount point, so it sees each new mount.
    volumeMounts:
    - {name: files, mountPath: /mnt, readOnly: true, mountPropagation: HostToContainer}
  volumes: [{name: files, hostPath: {path: /srv/tallyfs, type: DirectoryOrCreate}}]
