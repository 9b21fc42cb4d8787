package names_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The expected names must not change, because existing clusters store services and volumes under them.
func TestNamesAreStable(t *testing.T) {
	for got, want := range map[string]string{
		names.Service("shop", kinds.Deployments, "web"):  "shop_web",
		names.Service("shop", kinds.StatefulSets, "web"): "shop_web_sts",
		names.Service("shop", kinds.Pods, "a.b"):         "shop_a-b_pod_de3fb1570a",
		names.File("shop_web", "env", "app"):             "shop_web.env.259a572724",
		names.Volume("shop", "data-db-0"):                "shop_data-db-0",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNamesAreValidAndDistinct(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(length int, separators ...string) string {
		var b strings.Builder
		for range random.IntN(length) {
			b.WriteString(append([]string{"a", "a", "a"}, separators...)[random.IntN(3+len(separators))] + "a")
		}
		return "a" + b.String()
	}
	service, hostname := regexp.MustCompile(`^[a-z0-9][-_a-z0-9]{0,61}[a-z0-9]$`), regexp.MustCompile(`^[a-z0-9][-.a-z0-9]{0,61}[a-z0-9]$`)
	local := regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)
	task := &clusterpb.Task{Id: "0123456789", Slot: 65533, Run: 99999999, Spec: &clusterpb.TaskSpec{
		Labels: map[string]string{"pod-template-hash": names.Hash(), "batch.kubernetes.io/job-completion-index": names.Ordinal},
	}}
	owners := make(map[string]string)
	for range 2000 {
		namespace, name := word(30, "-"), word(1+random.IntN(120), "-", ".", "--")
		for _, resource := range []string{kinds.Deployments, kinds.DaemonSets, kinds.Jobs, kinds.CronJobs} {
			got, owner := names.Service(namespace, resource, name), namespace+"/"+resource+"/"+name
			if other, taken := owners[got]; !service.MatchString(got) || taken && other != owner {
				t.Fatalf("%s has the service %s (%s)", owner, got, other)
			}
			owners[got] = owner
			if file := names.File(got, "vol"); len(file) > 64 || !names.IsFileOf(got, file) {
				t.Fatalf("%s has the file %s", owner, file)
			}
			if pod := names.Pod(resource, name, task); !hostname.MatchString(pod) {
				t.Fatalf("%s has the pod %s", owner, pod)
			}
		}
		if got := names.PodLocal(word(31, "-", "--")); len(got) > 40 || !local.MatchString(got) {
			t.Fatalf("invalid container name %s", got)
		}
	}
}

func TestNamesAreShortenedOnlyBeyondTheirLimit(t *testing.T) {
	for limit, shorten := range map[int]func(string) string{
		63:  func(name string) string { return names.Service("a", kinds.Deployments, name[2:]) },
		255: func(name string) string { return names.Volume("a", name[2:]) },
		40:  names.PodLocal,
	} {
		longest := "a_" + strings.Repeat("b", limit-2)
		kubetest.Equal(t, "longest name", shorten(longest), longest)
		if got := shorten(longest + "b"); len(got) != limit || got == longest {
			t.Errorf("got %s, want another name of %d bytes", got, limit)
		}
	}
}

func TestPodNames(t *testing.T) {
	task := kubetest.Merge(t, &clusterpb.Task{}, `id: "0123456789" slot: 3 run: 7
		spec {labels {key: "pod-template-hash" value: "hash"} labels {key: "batch.kubernetes.io/job-completion-index"}}`)
	for resource, want := range map[string]string{
		kinds.Pods:         "web",
		kinds.StatefulSets: "web-2",
		kinds.Deployments:  "web-hash-01234567",
		kinds.DaemonSets:   "web-01234567",
		kinds.Jobs:         "web-2-01234567",
		kinds.CronJobs:     "web-7-2-01234567",
	} {
		kubetest.Equal(t, resource, names.Pod(resource, "web", task), want)
	}
}
