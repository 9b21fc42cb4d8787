package schedules

import (
	"net/http"
	"strings"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/file"
)

// reuseTwinSecretName removes the twins' secret during their rollouts to another one, and reuses its name. A rollback must
// restore the removed secret, and only an update may switch to the new one.
func (o *operator) reuseTwinSecretName() {
	o.must("secret create interim %s", o.writeToken())
	for _, name := range twinNames {
		o.must("service update -d --secret-add source=interim,target=token %s", name)
	}
	o.removeSecretAsDocker("token")
	created := strings.TrimSpace(o.muster("secret create token %s", o.writeToken()).Out)
	o.disturbRollouts()

	o.interrupted = false
	o.changeTwins("service rollback")
	o.removeSecretAsDocker("interim")
	o.await(func() error { return o.checkTwinSecret(created, false) })

	o.interrupted = false
	o.changeTwins("service update --secret-add token")
	o.await(func() error { return o.checkTwinSecret(created, true) })
	o.twins.canRollBack = false
}

func (o *operator) removeSecretAsDocker(name string) {
	on := pick(o.rand, o.managers.where((*host).isOnline))
	o.notef("%s: docker secret rm %s", on.Name, name)
	if status, body, err := scenario.DockerSend(o.ctx, on.Node, http.MethodDelete, "/secrets/"+name, ""); status != http.StatusNoContent {
		o.report(violation(errRefused, "the removal of secret %s has status %d: %s %v", name, status, body, err))
	}
}

// checkTwinSecret checks whether the containers of the twins have the secret with that ID.
func (o *operator) checkTwinSecret(secretID string, want bool) error {
	for _, name := range twinNames {
		for _, c := range containersOf(o.workers.where((*host).isOnline), name) {
			if file.Has(c.Task.GetFiles(), secretID, 1) != want {
				return violation(errNotDone, "a container of %s has %v, and the new secret is %s", name, c.Task.GetFiles(), secretID)
			}
		}
	}
	return nil
}
