package validation_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/validation"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

// checkVolume is check for a path in a pod's volume.
func checkVolume(t *testing.T, path string, list cases) {
	t.Helper()
	checkWith(t, kinds.Pods, "spec.volumes[0]."+path, func(fields string) string {
		return "spec: {volumes: [{name: data, " + kubetest.Nest(path, fields) + "}]}"
	}, list)
}

func TestVolumes(t *testing.T) {
	check(t, kinds.Pods, "spec", cases{
		{"volumes: [{}, {name: a.b}]", "volumes[0].name Required, volumes[1].name Invalid"},
		{"volumes: [{name: a}, {name: a}]", "volumes[1].name Duplicate"},
	})
	checkVolume(t, "", cases{
		{"emptyDir: {}, secret: {secretName: a}", "secret Forbidden"},
		{"emptyDir: {sizeLimit: 0}", ""},
		{"emptyDir: {sizeLimit: -1}", "emptyDir.sizeLimit Forbidden"},
		{"hostPath: {path: /a, type: Socket}", ""},
		{"hostPath: {}", "hostPath.path Required"},
		{"hostPath: {path: /a/.., type: Pipe}", "hostPath.path Invalid, hostPath.type NotSupported"},
		{"persistentVolumeClaim: {claimName: a}", ""},
		{"persistentVolumeClaim: {}", "persistentVolumeClaim.claimName Required"},
		{"nfs: {server: a, path: /a}", ""},
		{"ephemeral: {}", "ephemeral.volumeClaimTemplate Required"},
	})
	checkVolume(t, "ephemeral.volumeClaimTemplate.spec", cases{{kubetest.ClaimSpec, ""}, {"", "accessModes Required, resources[storage] Required"}})
}

func TestFilesOfVolumes(t *testing.T) {
	checkVolume(t, "secret", cases{
		{"secretName: a, defaultMode: 0777, items: [{key: a, path: a/..b, mode: 0}]", ""},
		{"defaultMode: 01000, items: [{}]", "secretName Required, defaultMode Invalid, items[0].key Required, items[0].path Required"},
	})
	checkVolume(t, "configMap", cases{
		{"defaultMode: -1", "name Required, defaultMode Invalid"},
		{"name: a, items: [{key: a, path: ..data, mode: 644}]", "items[0].path Invalid, items[0].mode Invalid"},
		{"name: a, items: [{key: a, path: ../a}, {key: a, path: /a}]", "items[0].path Invalid, items[1].path Invalid"},
	})
	const name, limit = "fieldRef: {fieldPath: metadata.name}", "resourceFieldRef: {containerName: app, resource: limits.cpu}"
	checkVolume(t, "downwardAPI", cases{{"defaultMode: -1", "defaultMode Invalid"}})
	checkVolume(t, "downwardAPI.items[0]", cases{
		{"path: a, " + name, ""},
		{"path: a, " + limit, ""},
		{"mode: -1", "Required, path Required, mode Invalid"},
		{"path: a, " + name + ", " + limit, "Invalid"},
		{"path: a, fieldRef: {fieldPath: spec.nodeName}", "fieldRef.fieldPath NotSupported"},
		{"path: a, resourceFieldRef: {resource: limits.cpu}", "resourceFieldRef.containerName Required"},
		{"path: a, resourceFieldRef: {containerName: app}", "resourceFieldRef.resource Required"},
	})
	const fileA = "{name: a, items: [{key: a, path: a}]}"
	checkVolume(t, "projected", cases{
		{"sources: [{}, {secret: " + fileA + "}, {configMap: {name: a}}, {serviceAccountToken: {path: b}}]", ""},
		{"defaultMode: -1, sources: [{secret: {}}, {configMap: {}}]", "defaultMode Invalid, sources[0].secret.name Required, sources[1].configMap.name Required"},
		{"sources: [{secret: {name: a}, configMap: {name: a}}]", "sources[0] Forbidden"},
		{"sources: [{serviceAccountToken: {}}]", "sources[0].serviceAccountToken.path Required"},
		{"sources: [{secret: " + fileA + "}, {configMap: " + fileA + "}]", "Invalid"},
		{"sources: [{secret: " + fileA + "}, {downwardAPI: {items: [{path: a, " + name + "}]}}]", "Invalid"},
	})
}

func TestConfigMap(t *testing.T) {
	check(t, kinds.ConfigMaps, "", cases{
		{"data: {.a_B-1: x}, binaryData: {b: eA==}", ""},
		{"data: {a/b: x}, binaryData: {..: eA==}", "data[a/b] Invalid, binaryData[..] Invalid"},
		{"data: {a: x}, binaryData: {a: eA==}", "data[a] Invalid"},
	})
}

func TestDataIsLimitedToOneMebibyte(t *testing.T) {
	for extra := range 2 {
		config, secret := kubetest.New[*corev1.ConfigMap](t, "data: {a: x}"), kubetest.New[*corev1.Secret](t, "stringData: {a: x}")
		rest := make([]byte, 1<<20-1+extra)
		config.BinaryData = map[string][]byte{"b": rest}
		secret.Data["b"] = rest
		kubetest.Equal(t, "errors of the ConfigMap", len(validation.Create(config, true)), extra)
		kubetest.Equal(t, "errors of the Secret", len(validation.Create(secret, true)), extra)
	}
}

func TestSecretTypes(t *testing.T) {
	check(t, kinds.Secrets, "", cases{
		{"type: example.com/own", ""},
		{"type: kubernetes.io/tls, stringData: {tls.crt: '', tls.key: ''}", ""},
		{"type: kubernetes.io/tls", "data[tls.crt] Required, data[tls.key] Required"},
		{"type: kubernetes.io/basic-auth, stringData: {username: a}", ""},
		{"type: kubernetes.io/basic-auth, stringData: {password: a}", ""},
		{"type: kubernetes.io/basic-auth", "data[username] Required, data[password] Required"},
		{"type: kubernetes.io/ssh-auth, stringData: {ssh-privatekey: a}", ""},
		{"type: kubernetes.io/ssh-auth, stringData: {ssh-privatekey: ''}", "data[ssh-privatekey] Required"},
		{"type: kubernetes.io/dockerconfigjson, stringData: {.dockerconfigjson: '{}'}", ""},
		{"type: kubernetes.io/dockerconfigjson, stringData: {.dockerconfigjson: '[]'}", "data[.dockerconfigjson] Invalid"},
		{"type: kubernetes.io/dockercfg", "data[.dockercfg] Required"},
		{"type: kubernetes.io/service-account-token, metadata: {annotations: {kubernetes.io/service-account.name: a}}", ""},
		{"type: kubernetes.io/service-account-token", "metadata.annotations[kubernetes.io/service-account.name] Required"},
	})
}

func TestClaim(t *testing.T) {
	check(t, kinds.PersistentVolumeClaims, "spec", cases{
		{"accessModes: [ReadWriteOncePod], storageClassName: '', volumeMode: Block", ""},
		{"accessModes: [ReadOnlyMany, ReadWriteMany]", ""},
		{"accessModes: [ReadWriteOncePod, ReadWriteOnce]", "accessModes Forbidden"},
		{"accessModes: [RWO], volumeMode: File", "accessModes NotSupported, volumeMode NotSupported"},
		{"resources: {requests: {storage: 0}}", "resources[storage] Invalid"},
		{"storageClassName: A, selector: " + badSelector, "storageClassName Invalid, selector.matchLabels Invalid"},
	})
}

func onNode(name string) string {
	return "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: host, operator: In, values: [" + name + "]}]}]}}"
}

func TestPersistentVolume(t *testing.T) {
	check(t, kinds.PersistentVolumes, "spec", cases{
		{"persistentVolumeReclaimPolicy: Recycle, storageClassName: a.b", ""},
		{"accessModes: [], capacity: null", "accessModes Required, capacity Required, capacity NotSupported"},
		{"accessModes: [RWO], capacity: {cpu: 1}", "accessModes NotSupported, capacity NotSupported"},
		{"capacity: {storage: 0}, storageClassName: A", "capacity[storage] Invalid, storageClassName Invalid"},
		{"persistentVolumeReclaimPolicy: Keep, volumeMode: File", "persistentVolumeReclaimPolicy NotSupported, volumeMode NotSupported"},
		{"nodeAffinity: {}", "nodeAffinity.required Required"},
		{"nodeAffinity: {required: {}}", "nodeAffinity.required.nodeSelectorTerms Required"},
		{"hostPath: {path: /a/../b}", "hostPath.path Invalid"},
		{"hostPath: null", "Required"},
		{"hostPath: null, local: {path: /a}, " + onNode("a"), ""},
		{"hostPath: null, local: {}", "local.path Required, nodeAffinity Required"},
		{"hostPath: null, nfs: {server: a, path: /a}", ""},
		{"hostPath: null, nfs: {}", "nfs.server Required, nfs.path Required, nfs.path Invalid"},
	})
}

func TestStorageClass(t *testing.T) {
	check(t, kinds.StorageClasses, "", cases{
		{"reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer", ""},
		{"provisioner: null, reclaimPolicy: Recycle, volumeBindingMode: Late", "provisioner Required, reclaimPolicy NotSupported, volumeBindingMode NotSupported"},
	})
}
