// Package accountfiles lists the service account files of a pod, for the node that mounts them and for the leader that
// issues their tokens.
package accountfiles

import (
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// automaticLifetime is the lifetime of the automatic token, in seconds. As in Kubernetes, it is a year, because some
// clients read the token only once. The token still ends with its pod.
const automaticLifetime = 365 * 24 * 60 * 60

// Automatic returns the files of the automatic mount, other than the namespace, or nil if the task has no such mount.
func Automatic(t *clusterpb.TaskSpec) []*clusterpb.AccountFile {
	if !t.GetServiceAccount().GetAutomount() {
		return nil
	}
	return []*clusterpb.AccountFile{
		{Path: "token", Mode: 0o644, Token: &clusterpb.TokenSpec{ExpirationSeconds: automaticLifetime}},
		{Path: kubename.RootCAKey, Mode: 0o644},
	}
}

// All returns the files of all containers.
func All(t *clusterpb.TaskSpec) []*clusterpb.AccountFile {
	all := Automatic(t)
	for _, c := range t.GetContainers() {
		for _, ref := range c.GetFiles() {
			all = append(all, ref.GetAccountFiles()...)
		}
	}
	return all
}
