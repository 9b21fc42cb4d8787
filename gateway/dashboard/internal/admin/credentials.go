package admin

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	auditpb "github.com/muster/muster/proto/audit/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/userkey"
	whypb "github.com/muster/muster/proto/why/v1"
)

// newToken creates a token. Its response is the only place where the secret appears.
var newToken = ui.Content{Template: Templates.Named("new-token"), Load: createToken, Confidential: true}

const (
	// expiryNotice is the longest advance warning for the expiry of a credential.
	expiryNotice = 7 * 24 * time.Hour
	// The cluster does not track the use of credentials. The page searches a user's last lastUseRecords audit records
	// instead, for at most lastUseTimeout.
	lastUseRecords = 200
	lastUseTimeout = 100 * time.Millisecond
)

type credentialTable struct {
	Rows []credentialRow
	// RevokePath is empty if the session may not revoke the credentials.
	RevokePath string
	// Audited is set if the session may read the audit log.
	Audited bool
}

type credentialRow struct {
	ID, Kind, Description, ExpiresAt string
	Expiry                           ui.Status
	CreatedAt, LastUse               *timestamppb.Timestamp
	// Current marks the credential of this session.
	Current bool
}

// expiryStatus returns the remaining lifetime of a credential. Only a credential that expires soon, or has expired, can
// have a finding. The others do not need the list, which a user without a role may not read.
func expiryStatus(c *clusterpb.Credential, findings func() ui.Findings) ui.Status {
	state := expiry(c)
	if state.Tone == ui.Good {
		return state
	}
	expiring := findings().All().Only(whypb.Cause_CAUSE_CREDENTIAL_EXPIRING)
	return expiring.Where(func(f *clusterpb.Finding) bool { return strings.HasPrefix(c.GetId(), f.GetKey()) }).Tint(state)
}

// expiry returns the state of a credential. It expires "soon" no earlier than the last quarter of its lifetime. Otherwise
// logins and short-lived tokens would always be marked.
func expiry(c *clusterpb.Credential) ui.Status {
	if access.Expired(c, time.Now()) {
		return ui.Status{Text: "expired " + ui.Ago(c.GetExpiresAt()), Tone: ui.Idle}
	}
	end := c.GetExpiresAt().AsTime()
	s := ui.Status{Text: ui.In(c.GetExpiresAt(), time.Now()), Tone: ui.Good}
	if time.Until(end) < min(expiryNotice, end.Sub(c.GetCreatedAt().AsTime())/4) {
		s.Text, s.Tone = "soon, "+s.Text, ui.Muted
	}
	return s
}

// credentialsOf lists a user's credentials, newest first. It omits details that fail to load.
func credentialsOf(ctx context.Context, r *ui.Request, u *clusterpb.User, revokePath string) credentialTable {
	t := credentialTable{Audited: r.Allows("GET", "/audit")}
	if r.Allows("POST", revokePath) {
		t.RevokePath = revokePath
	}
	var self *accesspb.WhoAmIResponse
	if u.GetName() == r.User.GetName() {
		self, _ = whoAmI(ctx, r)
	}
	var used map[string]*timestamppb.Timestamp
	if t.Audited && len(u.GetCredentials()) > 0 {
		used = lastUses(ctx, r, u)
	}
	for _, c := range slices.Backward(u.GetCredentials()) {
		t.Rows = append(t.Rows, credentialRow{
			ID: c.GetId(), Kind: access.CredentialKind(c), Description: human.Printable(c.GetDescription()),
			ExpiresAt: human.InZone(c.GetExpiresAt(), "UTC"), Expiry: expiryStatus(c, r.Findings), CreatedAt: c.GetCreatedAt(),
			LastUse: used[c.GetId()], Current: c.GetId() == self.GetCredential().GetId(),
		})
	}
	return t
}

// lastUses returns the time of the last audited call by credential ID. It is empty if the search takes too long.
func lastUses(ctx context.Context, r *ui.Request, u *clusterpb.User) map[string]*timestamppb.Timestamp {
	ctx, cancel := context.WithTimeout(ctx, lastUseTimeout)
	defer cancel()
	records, _, _ := readAudit(ctx, r, &auditpb.ReadAuditRequest{Filters: []string{"user=" + u.GetName()}, Tail: lastUseRecords})
	used := make(map[string]*timestamppb.Timestamp)
	for _, record := range slices.Backward(records) {
		used[record.GetCall().GetCredential()] = record.GetTime()
	}
	return used
}

// issuedToken is a new token. The cluster stores only the hash of its public key.
type issuedToken struct {
	Secret, Description string
	// Name and Credentials update the user's table of credentials.
	Name        string
	Credentials credentialTable
}

func createToken(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	ttl, err := ui.Field(r.Form, "ttl", flags.AtLeast(time.Second))
	if err != nil {
		return nil, err
	}
	token := userkey.NewToken()
	added, err := users(r).AddCredential(ctx, &accesspb.AddCredentialRequest{
		User: r.Name, Id: token.ID(), Kind: clusterpb.Credential_KIND_TOKEN, Description: r.Form.Get("description"), Ttl: ttl,
	})
	if err != nil {
		return nil, err
	}
	u, _ := getUser(ctx, r) // the token must be shown even if the table cannot be updated
	return issuedToken{token.Secret(), access.DescribeCredential(added.GetCredential()), r.Name, credentialsOf(ctx, r, u, s.Path+"/revoke")}, nil
}

func revokeCredential(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	u, err := getUser(ctx, r)
	if err != nil {
		return "", err
	}
	return "", revokeFrom(ctx, r, u, form.Get("id"))
}

func revokeOwnCredential(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	self, err := whoAmI(ctx, r)
	if err != nil {
		return "", err
	}
	return "", revokeFrom(ctx, r, self.GetUser(), form.Get("id"))
}

// revokeFrom first checks that the credential belongs to owner, because the API lets an admin revoke any user's
// credential by its ID or an ID prefix. The error does not quote the ID, which may be a pasted token.
func revokeFrom(ctx context.Context, r *ui.Request, owner *clusterpb.User, id string) error {
	if access.Credential(owner, id) == nil {
		return fmt.Errorf("the user has no credential with this ID; it may already be revoked: %w", errdefs.ErrNotFound)
	}
	_, err := users(r).RevokeCredential(ctx, &accesspb.RevokeCredentialRequest{Id: id})
	return err
}
