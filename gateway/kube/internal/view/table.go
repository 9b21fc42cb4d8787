package view

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

const none = "<none>"

// cells is the type of a table row's values: strings, int64 and bool values, and [elapsed].
type cells = []any

// columns lists the columns of each resource after Name. A "#" marks an integer, a "?" a boolean, and a leading "+" a
// column of "-o wide".
func columns(resource string) string {
	const containers = "+Containers,+Images,+Selector"
	return map[string]string{
		kinds.Namespaces:               "Status,Age",
		kinds.Nodes:                    "Status,Roles,Age,Version,+Internal-IP,+External-IP,+OS-Image,+Kernel-Version,+Container-Runtime",
		kinds.Pods:                     "Ready,Status,Restarts,Age,+IP,+Node,+Nominated Node,+Readiness Gates",
		kinds.Services:                 "Type,Cluster-IP,External-IP,Port(s),Age,+Selector",
		kinds.Endpoints:                "Endpoints,Age",
		kinds.EndpointSlices:           "AddressType,Ports,Endpoints,Age",
		kinds.ConfigMaps:               "Data,Age",
		kinds.Secrets:                  "Type,Data,Age",
		kinds.Leases:                   "Holder,Age",
		kinds.ServiceAccounts:          "Age",
		kinds.PersistentVolumeClaims:   "Status,Volume,Capacity,Access Modes,StorageClass,VolumeAttributesClass,Age,+VolumeMode",
		kinds.PersistentVolumes:        "Capacity,Access Modes,Reclaim Policy,Status,Claim,StorageClass,VolumeAttributesClass,Reason,Age,+VolumeMode",
		kinds.Deployments:              "Ready,Up-to-date,Available,Age," + containers,
		kinds.StatefulSets:             "Ready,Age,+Containers,+Images",
		kinds.DaemonSets:               "#Desired,#Current,#Ready,#Up-to-date,#Available,Node Selector,Age," + containers,
		kinds.ReplicaSets:              "#Desired,#Current,#Ready,Age," + containers,
		kinds.ControllerRevisions:      "Controller,Revision,Age",
		kinds.Jobs:                     "Status,Completions,Duration,Age," + containers,
		kinds.CronJobs:                 "Schedule,Timezone,?Suspend,#Active,Last Schedule,Age," + containers,
		kinds.HorizontalPodAutoscalers: "Reference,Targets,MinPods,#MaxPods,#Replicas,Age",
		kinds.PodDisruptionBudgets:     "Min Available,Max Unavailable,#Allowed Disruptions,Age",
		kinds.NetworkPolicies:          "Pod-Selector,Age",
		kinds.Ingresses:                "Class,Hosts,Address,Ports,Age",
		kinds.IngressClasses:           "Controller,Parameters,Age",
		kinds.StorageClasses:           "Provisioner,ReclaimPolicy,VolumeBindingMode,AllowVolumeExpansion,Age",
		kinds.RoleBindings:             "Role,Age,+Users,+Groups,+ServiceAccounts",
		kinds.ClusterRoleBindings:      "Role,Age,+Users,+Groups,+ServiceAccounts",
	}[resource]
}

// Columns returns the columns of a resource's table, which are those of kube-apiserver.
func Columns(resource string) (list []metav1.TableColumnDefinition) {
	all := "Name," + cmp.Or(columns(resource), "Created At")
	if resource == kinds.Events {
		all = "Last Seen,Type,Reason,Object,+Subobject,+Source,Message,+First Seen,+Count,+Name"
	}
	for column := range strings.SplitSeq(all, ",") {
		c := metav1.TableColumnDefinition{Name: strings.TrimLeft(column, "+#?"), Type: "string"}
		switch column[0] {
		case '+':
			c.Priority = 1
		case '#':
			c.Type = "integer"
		case '?':
			c.Type = "boolean"
		}
		switch c.Name {
		case "Name":
			c.Format = "name"
		case "Created At":
			c.Type = "date"
		}
		list = append(list, c)
	}
	return list
}

// Row returns the row of a rendered object, without its Object field. A cell that shows an age reads the clock when it
// is encoded, so the row can be kept. The row does not refer to obj.
func Row(obj kinds.Object) metav1.TableRow {
	age := since(obj.GetCreationTimestamp())
	switch o := obj.(type) {
	case *corev1.Event:
		return metav1.TableRow{Cells: eventCells(o)}
	case *corev1.Pod:
		return podRow(o, age)
	}
	for _, render := range []func(kinds.Object, elapsed) cells{workloadCells, networkCells, storageCells, clusterCells} {
		if rest := render(obj, age); rest != nil {
			return metav1.TableRow{Cells: append(cells{displayName(obj)}, rest...)}
		}
	}
	return metav1.TableRow{Cells: cells{obj.GetName(), obj.GetCreationTimestamp().UTC().Format(time.RFC3339)}}
}

// elapsed is a cell that shows the time since a moment. If restarts is set, it is the Restarts cell of a pod.
type elapsed struct {
	unix     int64
	restarts int32
	known    bool
}

func since(t metav1.Time) elapsed { return elapsed{unix: t.Unix(), known: !t.IsZero()} }

// MarshalJSON encodes the cell as a string.
func (e elapsed) MarshalJSON() ([]byte, error) {
	if !e.known {
		return json.Marshal("<unknown>")
	}
	text := duration.HumanDuration(time.Since(time.Unix(e.unix, 0)))
	if e.restarts > 0 {
		text = fmt.Sprintf("%d (%s ago)", e.restarts, text)
	}
	return json.Marshal(text)
}

// joinAtMost joins the first items with commas, and counts the others.
func joinAtMost(items []string, empty string) string {
	if len(items) > listedItems {
		return fmt.Sprintf("%s + %d more...", strings.Join(items[:listedItems], ","), len(items)-listedItems)
	}
	return cmp.Or(strings.Join(items, ","), empty)
}
