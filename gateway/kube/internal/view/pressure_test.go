package view

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestNodeHasDiskPressureCondition(t *testing.T) {
	for warning, want := range map[string]corev1.ConditionStatus{"disk pressure: low": corev1.ConditionTrue, "firewall: drops": corev1.ConditionFalse} {
		got := renderNode(&clusterpb.Node{
			Description: &clusterpb.NodeDescription{Warnings: []string{warning}}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}, "a").Status.Conditions
		if len(got) != 2 || got[0].Status != corev1.ConditionTrue || got[1].Type != corev1.NodeDiskPressure || got[1].Status != want {
			t.Errorf("%s: got %v, want Ready, and DiskPressure %s", warning, got, want)
		}
	}
}

func TestNodeConditionsHaveTransitionTimes(t *testing.T) {
	n := &clusterpb.Node{Status: &clusterpb.NodeStatus{Since: &timestamppb.Timestamp{Seconds: 1000}}}
	for _, c := range renderNode(n, "a").Status.Conditions {
		if c.LastTransitionTime.Unix() != 1000 {
			t.Errorf("%s: got %v, want the time of the node's status", c.Type, c.LastTransitionTime)
		}
	}
}
