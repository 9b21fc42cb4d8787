package admin

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

var userList = ui.Content{Template: Templates.Named("users"), Load: loadUsers}

// rolesPerRow is the number of a user's grants that the list shows.
const rolesPerRow = 4

type userTable struct {
	ui.List[userRow]
	Roles []role
}

type userRow struct {
	Link   ui.Link
	Status ui.Status
	Grants []string
	// Valid counts the credentials that have not expired. NextExpiry is the earliest expiry among them.
	Valid      int
	NextExpiry ui.Status
	CreatedAt  *timestamppb.Timestamp
}

// Texts returns the searchable text of the row.
func (u userRow) Texts() []string { return append([]string{u.Link.Text, u.Status.Text}, u.Grants...) }

// Summary returns the first grants, and the number of the others.
func (u userRow) Summary() []string {
	if more := len(u.Grants) - rolesPerRow; more > 0 {
		return append(slices.Clone(u.Grants[:rolesPerRow]), fmt.Sprintf("+%d", more))
	}
	return u.Grants
}

// role is an entry of the form that grants a role.
type role struct{ Name, Description string }

func roles() (all []role) {
	for _, r := range access.AllRoles() {
		all = append(all, role{access.RoleName(r), human.Role(r)})
	}
	return all
}

func users(r *ui.Request) accesspb.UserServiceClient { return accesspb.NewUserServiceClient(r.Conn) }

func userPath(name string) string { return "/users/" + url.PathEscape(name) }

func userStatus(u *clusterpb.User) ui.Status {
	if u.GetDisabled() {
		return ui.Status{Text: "disabled", Tone: ui.Idle}
	}
	return ui.Status{Text: "enabled", Tone: ui.Good}
}

func validCredentials(u *clusterpb.User) []*clusterpb.Credential {
	return slices.DeleteFunc(slices.Clone(u.GetCredentials()), func(c *clusterpb.Credential) bool { return access.Expired(c, time.Now()) })
}

func loadUsers(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, ui.LeaderTimeout)
	defer cancel()
	all, err := client.ListUsers(ctx, users(r))
	if err != nil {
		return nil, err
	}
	var rows []userRow
	for _, u := range all {
		valid := validCredentials(u)
		row := userRow{
			Link: ui.Link{Text: u.GetName(), Path: userPath(u.GetName())}, Status: userStatus(u),
			Grants: strings.Fields(access.FormatGrants(u)), Valid: len(valid), CreatedAt: u.GetCreatedAt(),
		}
		if len(valid) > 0 {
			next := slices.MinFunc(valid, func(a, b *clusterpb.Credential) int {
				return a.GetExpiresAt().AsTime().Compare(b.GetExpiresAt().AsTime())
			})
			row.NextExpiry = expiryStatus(next, r.Findings)
		}
		rows = append(rows, row)
	}
	return userTable{ui.Search(r, rows), roles()}, nil
}
