package plan

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestRepairExposesOnlyIntactCertificates(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"a"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	pkcs8, failed := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	for size, want := range map[int]int{len(der): 2, 99: 1} {
		joined := strings.Replace(encode("CERTIFICATE", der[:size]), "\n-----END", "-----END", 1)
		content := encode("PRIVATE KEY", pkcs8) + encode("CERTIFICATE", der) + joined
		w := newWorld(t, addNode("n1")...)
		w.apply(state.PutFile(&raftpb.PutFile{Id: "f", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "pair"}, Content: []byte(content)}))
		w.setRoutes("web", &clusterpb.Route{Host: "a", Port: 80, Tls: clusterpb.Route_TLS_SECRET, Secret: "pair"})
		sent := w.send("n1").GetHosts()[0].GetCertificate()
		if pair, err := tls.X509KeyPair(sent, sent); err != nil || len(pair.Certificate) != want {
			t.Errorf("with a second block of %d bytes, nodes serve %d certificates, want %d: %v", size, len(pair.Certificate), want, err)
		}
	}
}
