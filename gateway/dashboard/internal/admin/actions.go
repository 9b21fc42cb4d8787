package admin

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// grantOf reads a grant from the fields "role", "stack", "pattern" and "labels". It does not trim them: a scope of only
// spaces would become empty, and an empty scope covers the whole cluster.
func grantOf(form url.Values) (*clusterpb.Grant, error) {
	parts := []string{form.Get("role")}
	if stack := form.Get("stack"); stack != "" {
		parts = append(parts, "stack="+stack)
	}
	if pattern := form.Get("pattern"); pattern != "" {
		parts = append(parts, "name="+pattern)
	}
	if labels := form.Get("labels"); labels != "" {
		for label := range strings.SplitSeq(labels, ",") {
			parts = append(parts, "label="+strings.TrimSpace(label))
		}
	}
	return access.ParseGrant(strings.Join(parts, ","))
}

func createUser(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	g, err := grantOf(form)
	if err != nil {
		return "", err
	}
	name := strings.TrimSpace(form.Get("name"))
	response, err := users(r).CreateUser(ctx, &accesspb.CreateUserRequest{Name: name, Grants: []*clusterpb.Grant{g}})
	r.Warnings = response.GetWarnings()
	return userPath(name), err
}

func grantRole(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	g, err := grantOf(form)
	if err != nil {
		return "", err
	}
	response, err := users(r).UpdateUser(ctx, &accesspb.UpdateUserRequest{Name: r.Name, AddGrants: []*clusterpb.Grant{g}})
	r.Warnings = response.GetWarnings()
	return "", err
}

func revokeRole(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	g, err := access.ParseGrant(form.Get("grant"))
	if err == nil {
		_, err = users(r).UpdateUser(ctx, &accesspb.UpdateUserRequest{Name: r.Name, RemoveGrants: []*clusterpb.Grant{g}})
	}
	return "", err
}

func setDisabled(disabled bool) ui.Change {
	return func(ctx context.Context, r *ui.Request, _ url.Values) (string, error) {
		_, err := users(r).UpdateUser(ctx, &accesspb.UpdateUserRequest{Name: r.Name, Disabled: &disabled})
		return "", err
	}
}

// removeUser removes a user, provided that its roles and credentials still match those shown in the confirmation.
func removeUser(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	u, err := getUser(ctx, r)
	if err != nil {
		return "", err
	}
	if form.Get("version") != strconv.FormatUint(u.GetVersion(), 10) {
		return "", ui.Changed("user")
	}
	_, err = users(r).RemoveUser(ctx, &accesspb.RemoveUserRequest{Name: r.Name})
	return "/users", err
}
