package podspec_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestPodOverridesTheAccountsAutomount(t *testing.T) {
	account := &corev1.ServiceAccount{AutomountServiceAccountToken: new(false)}
	account.Name = "quiet"
	for fields, want := range map[string]bool{
		"":                                    true,
		"automountServiceAccountToken: false": false,
		"serviceAccountName: quiet":           false,
		"serviceAccountName: quiet, automountServiceAccountToken: true": true,
	} {
		kubetest.Equal(t, fields, accept(t, workload(t, fields), account).Task.GetServiceAccount().GetAutomount(), want)
	}
}

func TestProjectedAccountFiles(t *testing.T) {
	const volume = `, volumes: [{name: v, projected: {defaultMode: 256, sources: [
		{serviceAccountToken: {path: token, audience: vault}}, {configMap: {name: kube-root-ca.crt}}, {configMap: {name: web}}]}}]`
	const token = `token {audience: "vault" expiration_seconds: 3600}`
	for _, c := range (cases{
		{"volumeMounts: [{name: v, mountPath: /v}]", `account_files {path: "ca.crt" mode: 0400} account_files {path: "token" mode: 0400 ` + token + "}"},
		{"volumeMounts: [{name: v, mountPath: /v, subPath: token}], securityContext: {runAsUser: 1}", `account_files {path: "." mode: 0444 ` + token + "}"},
		{"volumeMounts: [{name: v, mountPath: /v, subPath: a}]", ""},
	}) {
		p := accept(t, workload(t, kubetest.Container(c.fields)+volume))
		kubetest.Equal(t, "blocked", p.Blocked, "")
		kubetest.EqualProto(t, c.fields, &clusterpb.FileReference{AccountFiles: pod.Main(p.Task).GetFiles()[0].GetAccountFiles()}, c.want)
	}
}
