# Runs a Kubernetes cluster of one node, without kube-proxy and DNS. Start provides the network and mount
# namespaces, $STATE and $CGROUP. $ADDR is the node's address, $CNI is the directory of the CNI plugins, and $PAUSE is
# the sandbox image. $KUBELET has more lines for kubelet.yaml. Settings that are not listed keep their defaults.
cd "$STATE"

# The kubelet writes to these directories and kernel settings, which belong to the host.
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /var/log
for setting in /proc/sys/vm/overcommit_memory /proc/sys/vm/panic_on_oom /proc/sys/kernel/panic \
  /proc/sys/kernel/panic_on_oops /proc/sys/kernel/keys/root_max*; do
  copy=$(mktemp -p /run)
  cat "$setting" >"$copy"
  mount --bind "$copy" "$setting"
done

# The kubelet requires its root cgroup in each hierarchy.
for hierarchy in $(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET); do
  mkdir -p "$hierarchy$CGROUP"
done
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  for parent in /sys/fs/cgroup "/sys/fs/cgroup${CGROUP%/*}"; do
    sed 's/\</+/g' "$parent/cgroup.controllers" >"$parent/cgroup.subtree_control"
  done
fi

token=$(openssl rand -hex 32)
echo "$token,admin,admin,system:masters" >users.csv
openssl ecparam -genkey -name prime256v1 -noout -out accounts.key
# The API server presents this certificate to the kubelet, for logs and exec.
openssl req -x509 -key accounts.key -subj /O=system:masters/CN=apiserver -out client.crt
cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: peer, cluster: {server: "https://$ADDR:6443", certificate-authority: $STATE/pki/apiserver.crt}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: peer, context: {cluster: peer, user: admin}}]
current-context: peer
END

mkdir cni
cat >cni/pods.conflist <<END
{"name": "pods", "cniVersion": "1.0.0", "plugins": [
  {"type": "bridge", "isDefaultGateway": true, "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.0.0/24"}]]}}
]}
END

cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$PAUSE"
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$CNI"
conf_dir = "$STATE/cni"
END

cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$RUN/containerd.sock
authentication: {x509: {clientCAFile: $STATE/client.crt}}
cgroupRoot: $CGROUP
volumePluginDir: $STATE/volume-plugins
# muster's containers have a seccomp filter too.
seccompDefault: true
# Do not depend on the host's limits, swap, free space or resolver.
oomScoreAdj: 0
maxOpenFiles: 4096
failSwapOn: false
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
resolvConf: ""
$KUBELET
END

etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 &
kube-apiserver --advertise-address "$ADDR" --cert-dir pki --etcd-servers http://127.0.0.1:2379 \
  --authorization-mode Node,RBAC --token-auth-file users.csv --service-cluster-ip-range 10.96.0.0/16 \
  --kubelet-client-certificate client.crt --kubelet-client-key accounts.key --kubelet-preferred-address-types InternalIP \
  --service-account-issuer https://kubernetes.default.svc \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key &
containerd --config containerd.toml --root "$STATE/containerd" --address "$RUN/containerd.sock" &
until kubectl --kubeconfig kubeconfig get --raw /readyz; do sleep 1; done

# On a busy host, an elected leader can miss a renewal and exit.
kube-scheduler --kubeconfig kubeconfig --leader-elect=false &
kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --root-ca-file pki/apiserver.crt \
  --service-account-private-key-file accounts.key --flex-volume-plugin-dir volume-plugins &
exec kubelet --kubeconfig kubeconfig --config kubelet.yaml --root-dir "$STATE/kubelet" --hostname-override peer --node-ip "$ADDR"
