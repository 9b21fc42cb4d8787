package kubernetes

import (
	"fmt"
	"strings"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// ingressLogins protects paths with the users of a Secret, and with a Service of another namespace.
func (k steps) ingressLogins() {
	// expect waits until the page, or the error, ends with a text.
	expect := func(user, path, want string) {
		k.T.Helper()
		nodes.Eventually(k.T, user+path, fleet.Converge, func() error {
			got, err := k.Fleet.Clients[0].Get("http://" + user + k.Fleet.Nodes[0].Addr.String() + path)
			if err != nil {
				got = err.Error()
			}
			if !strings.HasSuffix(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	const ann, denied, unavailable = "ann:secret@", "401 Unauthorized", "503 Service Unavailable"
	const users = "{apiVersion: v1, kind: Secret, metadata: {name: users, namespace: wiki}, stringData: {auth: 'ann:%s'}}"
	k.Must("create", "namespace", "sso")
	k.Must("create", "namespace", "wiki")
	k.Must("apply", "-f", "testdata/logins.yaml")
	expect("", "/old", "open")
	expect(ann, "/basic", unavailable)

	k.Apply(fmt.Sprintf(users, "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="))
	if r := k.Run(fmt.Sprintf(users, "secret"), "apply", "-f", "-"); !strings.Contains(r.Stderr, "line 1 has no complete") {
		k.T.Errorf("a Secret with a plain password: %+v", r)
	}
	for _, page := range []string{"basic", "sso"} {
		expect(ann, "/"+page, page)
		expect("", "/"+page, denied)
		expect("ann:wrong@", "/"+page, denied)
	}

	k.Must("delete", "-n", "wiki", "secret", "users")
	k.Must("delete", "namespace", "sso", kubeuser.Timeout)
	expect(ann, "/basic", unavailable)
	expect(ann, "/sso", unavailable)
	k.Must("delete", "namespace", "wiki", kubeuser.Timeout)
}
