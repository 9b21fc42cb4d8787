package translate_test

import (
	"fmt"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/internal/volume/policy"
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

func TestClaimsPassProtectionSettingsToTheirVolumes(t *testing.T) {
	c := newCluster(t)
	settings := func() string {
		return fmt.Sprint(policy.Settings(c.last.Request.GetObjects().GetVolumes()[0].GetSpec().GetLabels()))
	}
	const metadata = "metadata: {name: data, labels: {muster.standby: w2}, annotations: {muster.backup: 0 3 * * *}}"
	const want = "map[muster.backup:0 3 * * * muster.standby:w2]"
	c.put(kubetest.Manifest(t, kinds.PersistentVolumeClaims, metadata))
	kubetest.Equal(t, "claim", settings(), want)
	c.apply(kinds.StatefulSets, "volumeClaimTemplates: [{"+metadata+", spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]")
	kubetest.Equal(t, "template", settings(), want)
}
