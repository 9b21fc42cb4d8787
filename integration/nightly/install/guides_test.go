package install

import (
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/pack"
)

// mergeAgain checks that a repeated merge changes nothing, unless it needs a new token.
const mergeAgain = `
	count() { muster token ls --quiet kube-admin | wc -l; }
	kubectl config set-cluster other --server https://other.example
	muster kube config --merge; cp ~/.kube/config before
	muster kube config --merge; cmp ~/.kube/config before
	KUBECONFIG=web.yaml muster kube config --merge && exit 1
	test $(count) = 1
	muster token revoke $(muster token ls --quiet kube-admin)
	muster kube config --merge; kubectl get nodes
	muster kube config --merge --ttl 1h; test $(count) = 2
	kubectl config get-clusters | grep -x other`

// loginsNeverFailed checks that the rotation has replaced the login, and that the database rejected no task.
const loginsNeverFailed = `
	login() { muster exec shop psql "postgresql://$1@pg/shop" -Atc 'SELECT session_user, current_user'; }
	muster service logs shop >log 2>&1; grep shop_a log; grep shop_b log
	grep -e 'authentication failed' -e 'not permitted to log in' log && exit 1
	muster service ps --format {{.CurrentState}} shop | grep Failed && exit 1
	test "$(login shop_b:second)" = 'shop_b|shop'
	login shop_a:first 2>&1 | grep 'password authentication failed'
	login shop_b:first 2>&1 | grep 'password authentication failed'`

// TestGuides runs the blocks that name this test in a shell, on one node per page.
func TestGuides(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	nginx := []pack.Image{pack.Nginx("nginx:1.28")}
	busybox := pack.Busybox("busybox:1.37")
	for page, g := range map[string]story.Guide{
		"guides/monitoring.md":   {Manager: true},
		"guides/images.md":       {Manager: true, Images: append(nginx, busybox)},
		"guides/integrations.md": {Manager: true, Images: nginx, Clients: "docker29/bin"},
		"guides/kubernetes.md":   {Manager: true, Images: nginx, Clients: "kube-clients/bin", Configured: true, Then: mergeAgain},
		"guides/routes.md":       {Manager: true, Images: nginx},
		"guides/secrets.md":      {Manager: true, Images: []pack.Image{story.PostgresWithClients("postgres:18")}, Then: loginsNeverFailed},
		"guides/standalone.md":   {Images: append(nginx, busybox)},
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			g.Follow(t, story.BlocksOf(t, page, "TestGuides"))
		})
	}
}
