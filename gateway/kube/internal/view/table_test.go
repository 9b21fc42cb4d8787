package view

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestRows(t *testing.T) {
	// The fake clock starts at the beginning of the year 2000.
	const created, recently = "'1999-12-31T23:55:00Z'", "'1999-12-31T23:59:30Z'"
	const restarted, deleted = "{restartCount: 2, lastState: {terminated: {finishedAt: " + recently + "}}}", "metadata: {deletionTimestamp: " + recently + "}"
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct{ resource, fields, want string }{
			{kinds.Pods, "status: {phase: Running, podIP: 10.0.0.1}", "web|0/1|Running|0|5m|10.0.0.1|<none>"},
			{kinds.Pods, "status: {phase: Running, containerStatuses: [{}, " + restarted + "]}", "web|0/1|Running|2 (30s ago)"},
			{kinds.Pods, deleted + ", status: {phase: Succeeded}", "web|0/1|Succeeded"},
			{kinds.Pods, deleted + ", status: {phase: Failed}", "web|0/1|Failed"},
			{kinds.Deployments, "spec: {replicas: 4}, status: {readyReplicas: 3, updatedReplicas: 2, availableReplicas: 1}", "web|3/4|2|1|5m|app|nginx:1|app=web"},
			{kinds.ControllerRevisions, "revision: 2, metadata: {ownerReferences: [{kind: DaemonSet, name: a, controller: true}]}", "web|daemonset.apps/a|2"},
			{kinds.Jobs, "spec: {parallelism: 1}", "web|Running|0/1||5m"},
			{kinds.Jobs, "spec: {parallelism: 2}, status: {startTime: " + recently + "}", "web|Running|0/1 of 2|30s"},
			{kinds.Jobs, "spec: {parallelism: 2, completions: 3}, status: {startTime: " + created + ", completionTime: " + recently + "}", "web|Running|0/3|4m30s"},
			{kinds.CronJobs, "spec: {suspend: true}, status: {lastScheduleTime: " + recently + "}", "web|0 2 * * *|<none>|True|0|30s"},
			{kinds.HorizontalPodAutoscalers, "", "web|Deployment/web|cpu: <unknown>/80%|1|5|0"},
			{kinds.HorizontalPodAutoscalers, "spec: {metrics: [{resource: {name: memory, target: {averageValue: 1Gi}}}, {}]}", "web|Deployment/web|memory: <unknown>/1Gi, <unknown>"},
			{kinds.Services, "", "web|ClusterIP|<none>|<none>|80/TCP|5m|app=web"},
			{kinds.Services, "spec: {type: ExternalName, externalName: a.test, ports: []}", "web|ExternalName|<none>|a.test|<none>"},
			{kinds.Endpoints, "subsets: [{addresses: [{ip: 10.0.0.1}]}, {addresses: [{ip: '::1'}], ports: [{port: 1}, {port: 2}]}]", "web|10.0.0.1,[::1]:1,[::1]:2"},
			{kinds.EndpointSlices, "addressType: IPv4, ports: [{port: 1}, {port: 2}, {port: 3}, {port: 4}]", "web|IPv4|1,2,3 + 1 more...|<unset>"},
			{kinds.Ingresses, "", "web|<none>|*||80"},
			{kinds.Ingresses, "spec: {rules: [{}, {host: a.test}], tls: [{}]}", "web|<none>|a.test||80, 443"},
			{kinds.ConfigMaps, "metadata: {creationTimestamp: null}, data: {a: b}, binaryData: {c: eA==}", "web|2|<unknown>"},
			{kinds.PersistentVolumeClaims, "status: {phase: Pending}", "web|Pending||||muster"},
			{kinds.PersistentVolumeClaims, deleted + ", status: {phase: Bound, capacity: {storage: 1Gi}}", "web|Terminating||1Gi"},
			{kinds.PersistentVolumes, "spec: {accessModes: [ReadWriteMany, ReadWriteOnce], claimRef: {namespace: a, name: b}}", "web|1Gi|RWO,RWX|Retain||a/b"},
			{kinds.StorageClasses, "", "web|kubernetes.io/no-provisioner|Delete|Immediate|false"},
			{kinds.StorageClasses, "provisioner: a, metadata: {annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}", "web (default)"},
			{kinds.Nodes, "metadata: {labels: {a: b, node-role.kubernetes.io/c: ''}}, status: {conditions: [{type: Ready, status: 'True'}]}", "web|Ready|c"},
			{kinds.Nodes, "spec: {unschedulable: true}, status: {conditions: [{type: Ready}, {status: 'True'}]}", "web|NotReady,SchedulingDisabled|<none>"},
			{kinds.Nodes, "status: {addresses: [{type: InternalIP, address: 192.0.2.1}, {address: a}]}", "web|NotReady|<none>|5m||192.0.2.1"},
			{kinds.RoleBindings, "subjects: [{kind: User, name: a}, {kind: ServiceAccount, namespace: b, name: c}]", "web|ClusterRole/view|5m|a||b/c"},
			{kinds.Roles, "", "web|1999-12-31T23:55:00Z"},
			{kinds.Events, "type: Normal, reason: Started, involvedObject: {kind: Pod, name: a}, lastTimestamp: " + recently, "30s|Normal|Started|pod/a"},
		} {
			data, err := json.Marshal(Row(kubetest.Object(t, tt.resource, "metadata: {creationTimestamp: "+created+"}", tt.fields)))
			var row metav1.TableRow
			kubetest.Must(t, errors.Join(err, json.Unmarshal(data, &row)))
			if got := fmt.Sprintf(strings.Repeat("%v|", len(row.Cells)), row.Cells...); !strings.HasPrefix(got, tt.want+"|") {
				t.Errorf("%s %s:\n got %s\nwant %s", tt.resource, tt.fields, got, tt.want)
			}
		}
	})
}

func TestColumns(t *testing.T) {
	for i, want := range map[int]string{
		0: "name: Name, type: string, format: name, priority: 0",
		3: "name: Suspend, type: boolean",
		4: "name: Active, type: integer",
		7: "name: Containers, priority: 1",
	} {
		kubetest.Match(t, "CronJob", Columns(kinds.CronJobs)[i], want)
	}
}
