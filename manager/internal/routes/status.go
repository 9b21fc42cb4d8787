package routes

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Status returns the state of a host's certificate, or nil if none of its routes has TLS.
func Status(st *state.State, h *clusterpb.Host, now time.Time) *controlpb.CertificateStatus {
	source := state.Secured(h)
	if source == nil {
		return nil
	}
	var s *controlpb.CertificateStatus
	if name := source.GetSecret(); name != "" {
		s = secretStatus(name, state.RouteSecret(st, name), h.GetId(), now)
	} else {
		s = issuedStatus(h, Directory(st, h), now)
	}
	if end := s.GetNotAfter(); end != nil && now.After(end.AsTime()) && s.GetState() != controlpb.CertificateStatus_STATE_INVALID {
		s.State = controlpb.CertificateStatus_STATE_EXPIRED
		s.Message = strings.TrimSuffix("the certificate expired at "+end.AsTime().Format(time.RFC3339)+"; "+s.GetMessage(), "; ")
	}
	return s
}

// Lifetime returns the length of the validity period of the certificate that a host serves, or 0 if it has none.
func Lifetime(st *state.State, h *clusterpb.Host) time.Duration {
	content := h.GetInterim()
	if name := state.Secured(h).GetSecret(); name != "" {
		content = state.RouteSecret(st, name)
	}
	if leaf := firstCertificate(content); leaf != nil {
		return leaf.NotAfter.Sub(leaf.NotBefore)
	}
	return h.GetCertificate().GetNotAfter().AsTime().Sub(h.GetCertificate().GetNotBefore().AsTime())
}

// Directory returns the URL of the ACME directory from which a host needs a certificate, or "" if it needs none.
// It returns [spec.NoACMEDirectory] if the host needs one, but orders are turned off.
func Directory(st *state.State, h *clusterpb.Host) string {
	if source := state.Secured(h); source == nil || spec.RouteTLS(source) != clusterpb.Route_TLS_AUTO {
		return ""
	}
	return spec.ACMEDirectory(st.Cluster().GetSpec())
}

func issuedStatus(h *clusterpb.Host, directory string, now time.Time) *controlpb.CertificateStatus {
	c, order := h.GetCertificate(), h.GetOrder()
	s := &controlpb.CertificateStatus{State: controlpb.CertificateStatus_STATE_VALID, NotAfter: c.GetNotAfter()}
	if leaf := firstCertificate(h.GetInterim()); leaf != nil {
		s.NotAfter = timestamppb.New(leaf.NotAfter)
	}
	switch {
	case directory == spec.NoACMEDirectory:
		if s.GetNotAfter() == nil {
			s.State, s.Message = controlpb.CertificateStatus_STATE_FAILED, "the cluster orders no certificates (swarm update --acme-directory)"
		}
	case directory != "" && order.GetFailures() > 0:
		next := "is in progress"
		if at := order.GetRetryAt(); at != nil {
			next = "starts in " + max(0, at.AsTime().Sub(now)).Round(time.Second).String()
		}
		s.State, s.Message = controlpb.CertificateStatus_STATE_FAILED, fmt.Sprintf("attempt %d failed, and the next %s: %s", order.GetFailures(), next, order.GetErr())
	case c != nil && c.GetDirectory() == directory:
	case directory == "":
		s.State, s.Message = controlpb.CertificateStatus_STATE_PENDING, "the certificate is being issued"
	default:
		s.State, s.Message = controlpb.CertificateStatus_STATE_PENDING, "the certificate is being ordered from "+directory
	}
	return s
}

func secretStatus(name string, content []byte, host string, now time.Time) *controlpb.CertificateStatus {
	s := &controlpb.CertificateStatus{State: controlpb.CertificateStatus_STATE_INVALID}
	leaf := firstCertificate(content)
	if leaf == nil {
		s.Message = "secret " + name + " has no certificate"
		return s
	}
	switch s.NotAfter = timestamppb.New(leaf.NotAfter); {
	case !covers(leaf, host):
		s.Message = fmt.Sprintf("the certificate in secret %s is valid for %s", name, namesOf(leaf))
	case now.Before(leaf.NotBefore):
		s.Message = fmt.Sprintf("the certificate in secret %s is not valid before %s", name, leaf.NotBefore.Format(time.RFC3339))
	default:
		s.State = controlpb.CertificateStatus_STATE_VALID
	}
	return s
}

// firstCertificate parses only the first certificate of a secret. Parsing an RSA key is slow, and the key was already
// checked when the secret was written.
func firstCertificate(content []byte) *x509.Certificate {
	for block, rest := pem.Decode(spec.RepairPEM(content)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			leaf, _ := x509.ParseCertificate(block.Bytes) // nil if it is invalid
			return leaf
		}
	}
	return nil
}
