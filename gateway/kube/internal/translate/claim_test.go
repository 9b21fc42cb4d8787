package translate_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate"
)

func TestRetentionPolicyWaitsForOtherUsersOfAClaim(t *testing.T) {
	c := newCluster(t)
	c.put(kubetest.Manifest(t, kinds.PersistentVolumeClaims, "metadata: {name: data-web-0}"))
	c.put(kubetest.Manifest(t, kinds.PersistentVolumeClaims, "metadata: {name: data-web-00}"))
	c.apply(kinds.StatefulSets, "replicas: 2, persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, "+claimTemplate)
	c.apply(kinds.Pods, "volumes: [{name: v, persistentVolumeClaim: {claimName: data-web-1}}]")
	kubetest.Equal(t, "removed", removed(c.delete(kinds.StatefulSets, "web")), "service shop_web_sts, volume shop_data-web-0")
	kubetest.Equal(t, "terminating", c.stored(kinds.PersistentVolumeClaims, "data-web-1").GetDeletionTimestamp() != nil, true)
}

func TestVolumeIsRemovedWithoutItsClaim(t *testing.T) {
	c := newCluster(t)
	kubetest.Must(t, c.write(translate.Write{Object: kubetest.Object(t, kinds.PersistentVolumeClaims), Delete: true}).ToAggregate())
	kubetest.Equal(t, "removed", removed(c.last.Request), "volume shop_web")
}

func TestOnlyTheClaimThatAVolumeNamesWaitsForIt(t *testing.T) {
	c := newCluster(t)
	c.apply(kinds.PersistentVolumes, "claimRef: {namespace: shop, name: data-web-1}")
	c.apply(kinds.StatefulSets, "replicas: 2, "+claimTemplate+", "+
		podFields("volumes: [{name: tmp}], "+nginx("volumeMounts: [{name: tmp, mountPath: /tmp}, {name: data, mountPath: /data}]")))
	kubetest.Match(t, "first claim", c.stored(kinds.PersistentVolumeClaims, "data-web-0"), "status: {phase: null}")
	kubetest.Match(t, "second claim", c.stored(kinds.PersistentVolumeClaims, "data-web-1"), "status: {phase: Pending}")
}
