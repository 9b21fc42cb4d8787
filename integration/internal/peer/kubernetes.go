package peer

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

//go:embed kubernetes.sh
var kubernetesScript string

// Kubernetes starts a control plane and a kubelet on a host, loads the images, and returns an administrator's client.
// kubeletConfig has additional lines for the kubelet's configuration file.
func Kubernetes(t testing.TB, host *nodes.Node, kubeletConfig string, images ...pack.Image) *kubectl.Client {
	t.Helper()
	pause := pack.Busybox("127.0.0.1:1/pause:1")
	pause.Config.Cmd = []string{"sleep", "365d"}
	debian, socket := needs.Cached(t, "debian13"), filepath.Join(host.RunDir(), "containerd.sock")
	Start(t, host, socket, kubernetesScript, "ADDR="+host.Addr.String(), "CNI="+debian+"/usr/lib/cni", "PAUSE="+pause.Name, "KUBELET="+kubeletConfig,
		"PATH="+needs.Cached(t, "kube-server/bin")+":"+needs.Cached(t, "kube-clients/bin")+":"+Path(t))
	for _, image := range append([]pack.Image{pause}, images...) {
		_, err := host.Output(t.Context(), debian+"/usr/bin/ctr", "--address", socket, "--namespace", "k8s.io", "images", "import", Archive(t, image))
		if err != nil {
			t.Fatal(err)
		}
	}
	config, err := os.ReadFile(filepath.Join(host.StateDir(), "kubeconfig"))
	if err != nil {
		t.Fatal(err)
	}
	client := kubectl.FromConfig(t, &host.Namespace, string(config))
	nodes.Eventually(t, "Kubernetes to accept pods", 5*time.Minute, func() error {
		if r := client.Run("", "get", "node/peer", "serviceaccount/default", "-o", "jsonpath={..taints}"); r.Exit != 0 || r.Stdout != "" {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	return client
}
