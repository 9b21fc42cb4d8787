package kubernetes

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// differentialScript has one kubectl command a line. Arguments contain no spaces. "< TEXT" supplies standard input, and
// a leading "!" marks a command that fails on kube-apiserver.
const differentialScript = `
create namespace shop -o json
apply -f testdata/differential/valid.yaml --dry-run=server
get configmaps,deployments,services
apply -f testdata/differential/valid.yaml
get -f testdata/differential/valid.yaml -o json --show-managed-fields
apply -f testdata/differential/valid.yaml
diff -f testdata/differential/valid.yaml
! apply --server-side -f testdata/differential/valid.yaml -o json --show-managed-fields
! create -f testdata/differential/invalid.yaml
! create configmap settings
! create configmap settings -n absent
! get deployment/absent service/absent
! delete secret absent
get configmaps -l tier,tier!=db -o name
get services --field-selector metadata.name!=web -o name
! get pods --field-selector spec.unknown=a
get configmaps,secrets,networkpolicies,roles,rolebindings
create -f - --validate=warn < {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "lenient"}, "date": {}}
apply -f - < {"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "listed"}}]}
create deployment typed --image=app:1 --port=80 -o json
expose deployment typed --type=NodePort -o json
patch service typed -p {"spec":{"type":"ClusterIP"}} -o json
patch service typed -p {"spec":{"type":"ExternalName","externalName":"example.com"}} -o json
patch deployment web -p {"spec":{"template":{"spec":{"containers":[{"name":"web","env":[{"name":"A","$patch":"delete"},{"name":"C"}]}]}}}} -o json
patch deployment web --type=merge -p {"metadata":{"labels":{"tier":null}},"spec":{"minReadySeconds":3}} -o json
patch deployment web --type=json -p [{"op":"replace","path":"/spec/template/spec/containers/0/image","value":"web:2"}] -o json
! patch deployment web --type=json -p [{"op":"remove","path":"/spec/absent"}]
! patch deployment typed -p {"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}}}}}
! patch statefulset db -p {"spec":{"serviceName":"other"}}
! patch configmap frozen -p {"data":{"a":"2"}}
! patch secret login -p {"type":"other"}
! patch job once -p {"spec":{"completions":2}}
! replace -f - < {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings", "resourceVersion": "2"}}
replace -f - -o json < {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 81}]}}
! diff -f - < {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"a": "2"}}
apply --server-side --field-manager=one -f - -o json --show-managed-fields < ` + appliedDeployment + `
scale deployment shared --replicas=3
! apply --server-side --field-manager=one -f - < ` + appliedDeployment + `
apply --server-side --field-manager=two -f - < {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shared"}, "spec": {"template": {"spec": {"containers": [{"name": "a", "ports": [{"containerPort": 53, "protocol": "UDP"}]}]}}}}
apply --server-side --field-manager=one --force-conflicts -f - -o json --show-managed-fields < ` + appliedDeployment + `
apply --server-side --field-manager=two -f - -o json < {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shared"}}
apply --server-side -f - -o json --show-managed-fields < {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"a": "3"}}
create job manual --from=cronjob/yearly -o json
run probe --image=app:1 --restart=Never -o json
set resources deployment typed --requests=cpu=100m
autoscale deployment typed --max=3 -o json
explain deployment.spec.selector.matchLabels
delete configmap settings --dry-run=server
delete -f testdata/differential/valid.yaml --wait=false
get configmaps,services,deployments -o name
`

const appliedDeployment = `{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shared"}, "spec": {"replicas": 2, ` +
	`"selector": {"matchLabels": {"app": "shared"}}, "template": {"metadata": {"labels": {"app": "shared"}}, ` +
	`"spec": {"containers": [{"name": "a", "image": "app:1", "ports": [{"containerPort": 53}]}]}}}}`

// TestKubeDifferential sends the same kubectl commands to muster and to a real kube-apiserver, and compares the output,
// the errors and the exit status. The node is drained, so that no pod runs on either side.
func TestKubeDifferential(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	c.Nodes[0].MustMuster("node", "update", "--availability", "drain", c.Nodes[0].Name)
	reference, _ := kubectl.Reference(t, c.Clients[0])
	muster := kubectl.New(t, c.Nodes[0])

	for line := range strings.Lines(strings.TrimSpace(differentialScript)) {
		command, stdin, _ := strings.Cut(strings.TrimSpace(line), " < ")
		command, fails := strings.CutPrefix(command, "! ")
		args := append([]string{"--namespace=shop"}, strings.Fields(command)...)
		var want nodes.Result
		var wg sync.WaitGroup
		wg.Go(func() { want = reference.Run(stdin, args...) })
		got := muster.Run(stdin, args...)
		wg.Wait()
		if command == "create namespace shop -o json" { // the reference has no controller to publish its root CA
			reference.Must("--namespace=shop", "create", "configmap", "kube-root-ca.crt", "--from-literal=ca.crt=root")
		}
		if fails != (want.Exit != 0) {
			t.Errorf("kubectl %s on kube-apiserver: unexpected exit status %d\n%s", command, want.Exit, want.Stderr)
		}
		if diff := cmp.Diff(comparableLines(want), comparableLines(got)); diff != "" {
			t.Errorf("kubectl %s (-kube-apiserver +muster):\n%s", command, diff)
		}
	}
}

// incidental lists the parts of kubectl's output that differ between any two servers, or by design.
var incidental = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), "UID"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(Z|\.\d+ [+-]\d+)`), "TIME"},
	{regexp.MustCompile(`(?m) +(\d+m)?\d+[sm]$`), " AGE"},
	{regexp.MustCompile(`(resourceVersion"?: )"\d+"`), "${1}VERSION"},
	{regexp.MustCompile(`(LIVE|MERGED)-\d+`), "$1"},
	{regexp.MustCompile(`(clusterIP(s\[\d\])?: )"[\d.]+"`), "${1}ADDRESS"},
	{regexp.MustCompile(`(nodePort: )3\d{4}`), "${1}PORT"},
	// kube-apiserver prints a rejected struct as one of its internal Go types.
	{regexp.MustCompile(`(Invalid value: )\{.*\}: `), "${1}STRUCT: "},
	// muster warns about users in bindings.
	{regexp.MustCompile(`(?m)^Warning: \S+ ignored: bindings apply only to service accounts.*\n`), ""},
	// muster appends the cause to these two messages.
	{regexp.MustCompile(`(already allocated|error in our request): .*`), "$1"},
}

// comparableLines returns a command's result without its incidental parts. JSON becomes one line for each value.
func comparableLines(r nodes.Result) []string {
	if strings.HasPrefix(r.Stdout, "{") {
		r.Stdout = strings.Join(flatten("", json.RawMessage(r.Stdout)), "\n")
	}
	text := fmt.Sprintf("%s\nstderr:\n%sexit %d", r.Stdout, r.Stderr, r.Exit)
	for _, part := range incidental {
		text = part.pattern.ReplaceAllString(text, part.with)
	}
	return strings.Split(text, "\n")
}

// controllerWritten matches the fields that controllers write, since the reference server runs without any.
var controllerWritten = regexp.MustCompile(`^(\.items\[\d+\])?\.status$|deployment\.kubernetes\.io/revision$|deprecated\.daemonset\.template\.generation$`)

func flatten(path string, value json.RawMessage) (lines []string) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	switch {
	case controllerWritten.MatchString(path):
	case json.Unmarshal(value, &object) == nil && len(object) > 0:
		for key, member := range object {
			lines = append(lines, flatten(path+"."+key, member)...)
		}
		slices.Sort(lines)
	case json.Unmarshal(value, &array) == nil && len(array) > 0:
		for i, element := range array {
			at := fmt.Sprintf("%s[%d]", path, i)
			// Key the entries of managedFields by their writer, because their order depends on the timing of the
			// writes.
			var entry struct{ Manager, Operation, Subresource string }
			if json.Unmarshal(element, &entry) == nil && entry.Manager != "" {
				at = fmt.Sprint(path, entry)
			}
			lines = append(lines, flatten(at, element)...)
		}
	default:
		lines = []string{path + ": " + string(value)}
	}
	return lines
}
