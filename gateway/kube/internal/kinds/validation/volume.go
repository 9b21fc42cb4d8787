package validation

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// volumes checks a pod's volumes and returns their names.
func volumes(r *report, list *field.Path, all []corev1.Volume) sets.Set[string] {
	names := sets.New[string]()
	for i := range all {
		v, path := &all[i], list.Index(i)
		exactlyOne(r, path, &v.VolumeSource, "volume")
		volumeSource(r, path, &v.VolumeSource)
		required(r, path.Child("name"), v.Name, dnsLabel)
		unique(r, names, path.Child("name"), v.Name)
	}
	return names
}

func volumeSource(r *report, path *field.Path, v *corev1.VolumeSource) {
	switch {
	case v.HostPath != nil:
		required(r, path.Child("hostPath", "path"), v.HostPath.Path, noBacksteps)
		optionalOneOf(r, path.Child("hostPath", "type"), v.HostPath.Type,
			"", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
	case v.EmptyDir != nil:
		r.forbidIf(v.EmptyDir.SizeLimit != nil && v.EmptyDir.SizeLimit.Sign() < 0, path.Child("emptyDir", "sizeLimit"),
			"SizeLimit field must be a valid resource quantity")
	case v.Secret != nil:
		r.require(v.Secret.SecretName != "", path.Child("secret", "secretName"), "")
		fileMode(r, path.Child("secret", "defaultMode"), v.Secret.DefaultMode)
		keyFiles(r, path.Child("secret"), v.Secret.Items)
	case v.ConfigMap != nil:
		r.require(v.ConfigMap.Name != "", path.Child("configMap", "name"), "")
		fileMode(r, path.Child("configMap", "defaultMode"), v.ConfigMap.DefaultMode)
		keyFiles(r, path.Child("configMap"), v.ConfigMap.Items)
	case v.DownwardAPI != nil:
		fileMode(r, path.Child("downwardAPI", "defaultMode"), v.DownwardAPI.DefaultMode)
		downwardFiles(r, path.Child("downwardAPI"), v.DownwardAPI.Items)
	case v.Projected != nil:
		projected(r, path.Child("projected"), v.Projected)
	case v.PersistentVolumeClaim != nil:
		r.require(v.PersistentVolumeClaim.ClaimName != "", path.Child("persistentVolumeClaim", "claimName"), "")
	case v.Ephemeral != nil:
		if at := path.Child("ephemeral", "volumeClaimTemplate"); r.require(v.Ephemeral.VolumeClaimTemplate != nil, at, "") {
			claim(r, at.Child("spec"), &v.Ephemeral.VolumeClaimTemplate.Spec)
		}
	}
}

func projected(r *report, path *field.Path, v *corev1.ProjectedVolumeSource) {
	fileMode(r, path.Child("defaultMode"), v.DefaultMode)
	seen := sets.New[string]()
	for i, source := range v.Sources {
		at := path.Child("sources").Index(i)
		r.forbidIf(len(members(&source)) > 1, at, "may not specify more than 1 volume type per source")
		var files []string
		switch {
		case source.Secret != nil:
			r.require(source.Secret.Name != "", at.Child("secret", "name"), "")
			files = keyFiles(r, at.Child("secret"), source.Secret.Items)
		case source.ConfigMap != nil:
			r.require(source.ConfigMap.Name != "", at.Child("configMap", "name"), "")
			files = keyFiles(r, at.Child("configMap"), source.ConfigMap.Items)
		case source.DownwardAPI != nil:
			files = downwardFiles(r, at.Child("downwardAPI"), source.DownwardAPI.Items)
		case source.ServiceAccountToken != nil:
			required(r, at.Child("serviceAccountToken", "path"), source.ServiceAccountToken.Path, filePath)
			if seconds, at := source.ServiceAccountToken.ExpirationSeconds, at.Child("serviceAccountToken", "expirationSeconds"); seconds != nil {
				invalidIf(r, *seconds < 600, at, *seconds, "may not specify a duration less than 10 minutes")
				invalidIf(r, *seconds > 1<<32, at, *seconds, "may not specify a duration larger than 2^32 seconds")
			}
		}
		for _, file := range files {
			invalidIf(r, seen.Has(file), path, file, "conflicting duplicate paths")
			seen.Insert(file)
		}
	}
}

// keyFiles checks the items of a ConfigMap or Secret volume, and returns their paths.
func keyFiles(r *report, source *field.Path, items []corev1.KeyToPath) (files []string) {
	for i, item := range items {
		path := source.Child("items").Index(i)
		r.require(item.Key != "", path.Child("key"), "")
		required(r, path.Child("path"), item.Path, filePath)
		fileMode(r, path.Child("mode"), item.Mode)
		files = append(files, item.Path)
	}
	return files
}

// downwardFiles checks the items of a downward API volume, and returns their paths.
func downwardFiles(r *report, source *field.Path, items []corev1.DownwardAPIVolumeFile) (files []string) {
	for i, item := range items {
		path := source.Child("items").Index(i)
		required(r, path.Child("path"), item.Path, filePath)
		fileMode(r, path.Child("mode"), item.Mode)
		r.require(item.FieldRef != nil || item.ResourceFieldRef != nil, path, "one of fieldRef and resourceFieldRef is required")
		invalidIf(r, item.FieldRef != nil && item.ResourceFieldRef != nil, path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously")
		fieldRef(r, path.Child("fieldRef"), item.FieldRef, "metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid")
		if ref := item.ResourceFieldRef; ref != nil {
			r.require(ref.ContainerName != "", path.Child("resourceFieldRef", "containerName"), "")
			resourceRef(r, path.Child("resourceFieldRef"), ref)
		}
		files = append(files, item.Path)
	}
	return files
}

func mounts(r *report, list *field.Path, all []corev1.VolumeMount, volumeNames sets.Set[string]) {
	targets := sets.New[string]()
	for i, mount := range all {
		path := list.Index(i)
		if r.require(mount.Name != "", path.Child("name"), "") && !volumeNames.Has(mount.Name) {
			r.add(field.NotFound(path.Child("name"), mount.Name))
		}
		r.require(mount.MountPath != "", path.Child("mountPath"), "")
		invalidIf(r, targets.Has(mount.MountPath), path.Child("mountPath"), mount.MountPath, "must be unique")
		targets.Insert(mount.MountPath)
		optional(r, list.Child("subPath"), mount.SubPath, descendingPath)
		optional(r, list.Child("subPathExpr"), mount.SubPathExpr, descendingPath)
		invalidIf(r, mount.SubPath != "" && mount.SubPathExpr != "", path.Child("subPathExpr"), mount.SubPathExpr, "subPathExpr and subPath are mutually exclusive")
		optionalOneOf(r, list.Child("mountPropagation"), mount.MountPropagation, "Bidirectional", "HostToContainer", "None")
	}
}

func fileMode(r *report, path *field.Path, mode *int32) {
	if mode != nil {
		invalidIf(r, *mode < 0 || *mode > 0o777, path, *mode, "must be a number between 0 and 0777 (octal), both inclusive")
	}
}

func noBacksteps(path string) []string {
	if slices.Contains(strings.Split(path, "/"), "..") {
		return []string{"must not contain '..'"}
	}
	return nil
}

func descendingPath(path string) []string {
	if strings.HasPrefix(path, "/") {
		return append([]string{"must be a relative path"}, noBacksteps(path)...)
	}
	return noBacksteps(path)
}

// filePath checks the path of a file in a volume. Kubernetes reserves the names that start with two dots.
func filePath(path string) []string {
	if strings.HasPrefix(path, "..") && !strings.HasPrefix(path, "../") {
		return append(descendingPath(path), "must not start with '..'")
	}
	return descendingPath(path)
}
