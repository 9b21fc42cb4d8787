package kubernetes

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/muster/muster/integration/internal/kubeuser"
)

// operatedSet follows a StatefulSet through a failover, a partitioned update and a change of its claim template.
func (k steps) operatedSet() {
	in := func(args ...string) []string { return append([]string{"-n", "sets"}, args...) }
	k.Must("create", "namespace", "sets")
	k.Must(in("apply", "-f", "testdata/set.yaml")...)
	k.Must(in("rollout", "status", "statefulset/db", kubeuser.Timeout)...)

	k.T.Log("labels move NetworkPolicies and Services")
	fetch := in("exec", "db-1", "--", "sh", "-c", "wget -qO- "+k.Must(in("get", "pod", "db-0", "-o", "jsonpath={.status.podIP}")...)+" || echo blocked")
	k.Await(`^db-0`, fetch...)
	k.Must(in("label", "pod", "db-0", "fenced=true")...)
	k.Await(`^blocked`, fetch...)
	k.Must(in("label", "pod", "db-1", "role=primary")...)
	k.Await(`^db-0`, fetch...)
	k.AwaitPage(":30210/", `^db-1 first first`)
	k.Await(`role="primary"`, in("exec", "db-1", "--", "cat", "/pod/labels")...)

	k.T.Log("a pod below the partition returns with its own files, and without its labels")
	k.Must(in("patch", "statefulset", "db", "-p", `{"spec":{"template":{"spec":{"volumes":[{"name":"config","configMap":{"name":"second"}}],
		"containers":[{"name":"db","envFrom":[{"configMapRef":{"name":"second"}}]}]}}}}`)...)
	k.Expect(`partitioned roll out complete: 1 new`, in("rollout", "status", "statefulset/db", kubeuser.Timeout)...)
	k.Must(in("delete", "pod", "db-0", kubeuser.Timeout)...)
	k.Await(`^2 1 1$`, in("get", "statefulset", "db", "-o", "jsonpath={.status.readyReplicas} {.status.currentReplicas} {.status.updatedReplicas}")...)
	k.Expect(`^db-0 first first`, in("exec", "db-0", "--", "cat", "/data/index.html")...)
	k.Expect(`^$`, in("get", "pods", "-l", "fenced", "-o", "name")...)
	k.Must(in("patch", "statefulset", "db", "-p", `{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}`)...)
	k.Must(in("rollout", "status", "statefulset/db", kubeuser.Timeout)...)
	k.Must(in("label", "pod", "db-0", "role=primary")...)

	k.T.Log("a new StatefulSet adopts the orphans")
	identities := in("get", "pods", "-o", "jsonpath={.items[*].metadata.uid}")
	before, manifest := k.Must(identities...), k.Must(in("get", "statefulset", "db", "-o", "yaml")...)
	k.Must(in("delete", "statefulset", "db", "--cascade=orphan", kubeuser.Timeout)...)
	k.AwaitPage(":30210/", `^db-0 second second`)
	k.Pipe(strings.ReplaceAll(manifest, "1Gi", "2Gi"), "create", "-f", "-")
	k.Must(in("rollout", "status", "statefulset/db", kubeuser.Timeout)...)
	k.Expect("^"+before+"$", identities...)
	k.Must("delete", "namespace", "sets", kubeuser.Timeout)
}

// outsideEndpoints reaches an external server and pods with hostNetwork through Services.
func (k steps) outsideEndpoints() {
	in := func(args ...string) []string { return append([]string{"-n", "outside"}, args...) }
	fetch := func(address string) []string {
		return in("exec", "client", "--", "sh", "-c", "wget -qO- "+address+" || echo blocked")
	}
	host := k.Fleet.Clients[0]
	listener, err := host.Listen(k.T.Context(), ":8300")
	if err != nil {
		k.T.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "external") })}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()

	k.Must("create", "namespace", "outside")
	k.Must(in("apply", "-f", "testdata/endpoints.yaml")...)
	for _, name := range []string{"legacy", "direct"} {
		const endpoints = "apiVersion: v1\nkind: Endpoints\nmetadata: {name: %s}\nsubsets: [{addresses: [{ip: %s, hostname: one}], ports: [{port: 8300}]}]"
		k.Apply(fmt.Sprintf(endpoints, name, host.Addr), in()...)
	}
	k.AwaitPage(":30211/", `^external$`)
	k.AwaitPage(":80/legacy", `^external$`)
	k.Await(`^external`, fetch("legacy")...)
	k.Await(`^external`, fetch("one.direct:8300")...)

	for _, n := range k.Fleet.Nodes {
		k.AwaitPage(":30212/", "^"+n.Name)
		k.Await("^"+n.Name, fetch("exporter")...)
		k.Await("^"+n.Name, fetch(n.Addr.String()+":9100")...)
		k.Await(`^blocked`, fetch(n.Addr.String()+":9101")...)
	}
	k.Expect(`^blocked`, fetch("exporter:9101")...)
	k.Must("delete", "namespace", "outside", kubeuser.Timeout)
}
