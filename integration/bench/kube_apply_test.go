package bench

import (
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/pack"
)

// BenchmarkKubeApply times "kubectl apply" of 100 new objects, on one muster node and on one Kubernetes node with its
// controllers, scheduler and kubelet. Both start the 25 pods meanwhile, and have none left when the next round starts.
func BenchmarkKubeApply(b *testing.B) {
	clusters := startKubeNodes(b, pack.Nginx(oldImage))
	dir := b.TempDir()
	writeFiles(b, dir, map[string]string{"objects.json": hundredObjects(oldImage)})
	manifest := filepath.Join(dir, "objects.json")
	var all []contender
	for _, k := range clusters {
		all = append(all, contender{k.name, func(measure stopwatch) {
			measure("apply", func() { k.kubectl(b, "apply", "-f", manifest) })
			k.kubectl(b, "wait", "--for=condition=Available", "--timeout=3m", "deployments", "--all")
			k.kubectl(b, "delete", "--wait=false", "-f", manifest)
			k.awaitNoPods(b)
		}})
	}
	compare(b, 5, all[0], all[1:]...)
}
