package server

import "github.com/muster/muster/gateway/kube/internal/translate"

// checkWorkload rejects the writes of workloads and their pods that release eb4b120e cannot store.
func (t *transaction) checkWorkload(write translate.Write) error {
	switch {
	case translate.SkipsPods(write.Object):
		return t.requireFourthFormat(write.Object, "OnDelete or a partition")
	}
	return nil
}
