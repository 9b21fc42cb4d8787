package server

import (
	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/volume/hostdata"
)

// settingNames returns the manifests' names for the settings in the leader's warnings.
func settingNames() warning.Names {
	return warning.Names{
		warning.AllowSplit:       "the annotation " + hostdata.AllowSplitAnnotation + ` to "true"`,
		warning.HostMode:         "hostPort",
		warning.KeepImageVolumes: "a PersistentVolumeClaim",
		warning.SharedVolume:     "a PersistentVolumeClaim",
	}
}
