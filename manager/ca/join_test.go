package ca_test

import (
	"log/slog"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	"github.com/muster/muster/manager/ca"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FuzzJoinRequest checks that an unauthenticated client gets a certificate only if it presents the join secret for the
// requested role. A certificate for an existing node also requires that node's key.
func FuzzJoinRequest(f *testing.F) {
	check := func(err error) {
		if err != nil {
			f.Fatal(err)
		}
	}
	cert, key, err := ca.NewRoot("c1")
	check(err)
	cluster := &clusterpb.Cluster{Id: "c1", RootCa: cert}
	secrets := &clusterpb.ClusterSecrets{RootCaKey: key, WorkerSecret: "worker", ManagerSecret: "manager"}
	_, csr, err := mtls.NewRequest()
	check(err)
	own, err := ca.AuthorityOf(cluster, secrets).Issue(f.Context(), "m1", manager)
	check(err)
	proof, err := own.ProveFormer(csr)
	check(err)
	forged, err := mtlstest.New(f, "c1").Issue("m2", manager).ProveFormer(csr)
	check(err)
	for _, token := range []string{"", "wrong", "worker", "manager"} {
		for _, former := range []*capb.FormerIdentity{nil, {}, proof, forged} {
			seed, err := proto.Marshal(&capb.IssueNodeCertificateRequest{CsrPem: csr, Token: token, Former: former})
			check(err)
			f.Add(seed)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		req := new(capb.IssueNodeCertificateRequest)
		if proto.Unmarshal(data, req) != nil {
			return
		}
		s := &state{cluster: cluster, secrets: secrets, nodes: map[string]clusterpb.NodeRole{"m1": manager, "m2": manager}}
		switch resp, err := ca.NewService(s, ca.Client{}, slog.New(slog.DiscardHandler)).IssueNodeCertificate(t.Context(), req); {
		case err != nil && len(s.nodes) != 2:
			t.Errorf("a node was recorded although the join was rejected: %v", err)
		case err == nil && (mtls.RoleName(resp.GetRole()) != req.GetToken() || resp.GetNodeId() == "m2"):
			t.Errorf("token %q makes %s a %s", req.GetToken(), resp.GetNodeId(), resp.GetRole())
		}
	})
}
