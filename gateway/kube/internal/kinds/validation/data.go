package validation

import (
	"encoding/json"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func configMap(r *report, c *corev1.ConfigMap) {
	size := entries(r, field.NewPath("data"), c.Data) + entries(r, field.NewPath("binaryData"), c.BinaryData)
	for _, key := range slices.Sorted(maps.Keys(c.BinaryData)) {
		_, both := c.Data[key]
		invalidIf(r, both, field.NewPath("data").Key(key), key, "duplicate of key present in binaryData")
	}
	if size > corev1.MaxSecretSize {
		r.add(field.TooLong(field.NewPath(""), "", corev1.MaxSecretSize))
	}
}

// entries checks the keys of a ConfigMap or Secret, and returns the total size of the values.
func entries[V string | []byte](r *report, path *field.Path, data map[string]V) (size int) {
	for _, key := range slices.Sorted(maps.Keys(data)) {
		invalid(r, path.Key(key), key, utilvalidation.IsConfigMapKey(key)...)
		size += len(data[key])
	}
	return size
}

func secret(r *report, s *corev1.Secret) {
	data := field.NewPath("data")
	if entries(r, data, s.Data) > corev1.MaxSecretSize {
		r.add(field.TooLong(data, "", corev1.MaxSecretSize))
	}
	has := func(key string) bool { _, ok := s.Data[key]; return ok }
	dockerConfig := func(key string) {
		if r.require(has(key), data.Key(key), "") {
			if err := json.Unmarshal(s.Data[key], new(map[string]json.RawMessage)); err != nil {
				invalid(r, data.Key(key), "<secret contents redacted>", err.Error())
			}
		}
	}
	switch s.Type {
	case corev1.SecretTypeServiceAccountToken:
		r.require(s.Annotations[corev1.ServiceAccountNameKey] != "", field.NewPath("metadata", "annotations").Key(corev1.ServiceAccountNameKey), "")
	case corev1.SecretTypeDockercfg:
		dockerConfig(corev1.DockerConfigKey)
	case corev1.SecretTypeDockerConfigJson:
		dockerConfig(corev1.DockerConfigJsonKey)
	case corev1.SecretTypeBasicAuth:
		either := has(corev1.BasicAuthUsernameKey) || has(corev1.BasicAuthPasswordKey)
		r.require(either, data.Key(corev1.BasicAuthUsernameKey), "")
		r.require(either, data.Key(corev1.BasicAuthPasswordKey), "")
	case corev1.SecretTypeSSHAuth:
		r.require(len(s.Data[corev1.SSHAuthPrivateKey]) > 0, data.Key(corev1.SSHAuthPrivateKey), "")
	case corev1.SecretTypeTLS:
		r.require(has(corev1.TLSCertKey), data.Key(corev1.TLSCertKey), "")
		r.require(has(corev1.TLSPrivateKeyKey), data.Key(corev1.TLSPrivateKeyKey), "")
	default: // other types have no required keys
	}
}

func claim(r *report, path *field.Path, spec *corev1.PersistentVolumeClaimSpec) {
	modes := path.Child("accessModes")
	r.require(len(spec.AccessModes) > 0, modes, "at least 1 access mode is required")
	r.labelSelector(spec.Selector, path.Child("selector"))
	accessModes(r, modes, spec.AccessModes)
	size, ok := spec.Resources.Requests[corev1.ResourceStorage]
	if storage := path.Child("resources").Key("storage"); r.require(ok, storage, "") {
		invalidIf(r, size.Sign() <= 0, storage, size.String(), "must be greater than zero")
	}
	if spec.StorageClassName != nil {
		optional(r, path.Child("storageClassName"), *spec.StorageClassName, dnsSubdomain)
	}
	optionalOneOf(r, path.Child("volumeMode"), spec.VolumeMode, corev1.PersistentVolumeBlock, corev1.PersistentVolumeFilesystem)
}
