package server

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	kubepb "github.com/muster/muster/proto/kube/v1"
)

func TestProvidedObjects(t *testing.T) {
	run(t, func(c apiClient) {
		const in = " /api/v1/namespaces/"
		c.expect("POST"+in, "metadata: {name: blog}", 201)
		for _, roots := range []string{"first root", "second root"} {
			c.commit(&kubepb.FollowDocumentsResponse{RootCa: []byte(roots)})
			for _, namespace := range []string{"blog", "default", "kube-system", "kube-public", "kube-node-lease"} {
				c.expect("GET"+in+namespace+"/configmaps/kube-root-ca.crt", "", 200, roots)
			}
		}
		c.expect("POST"+in+"kube-system/configmaps", "metadata: {name: a}", 201)
		c.expect("DELETE"+in+"kube-system", "", 403)
		c.expect("GET"+in+"kube-system/services/kube-dns", "", 200, `"clusterIP":"127.0.0.11"`)
		c.expect("GET"+in+"default/endpoints/kubernetes", "", 200, `"ip":"127.0.0.12"`, `"port":443`)
		c.expect("PUT"+in+"blog/configmaps/kube-root-ca.crt", "metadata: {name: kube-root-ca.crt}", 200, "second root")

		const api = in + "default/services/kubernetes"
		c.as("viewer").expect("DELETE"+api, "", 403)
		deleted := decode[corev1.Service](t, c.expect("DELETE"+api, "", 200))
		if decode[corev1.Service](t, c.expect("GET"+api, "", 200)).UID == deleted.UID {
			t.Error("kubectl would wait forever for the deleted UID to disappear")
		}
	})
}
