package trust

import (
	"cmp"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// customerClaims returns the claims that identify a customer of a shared issuer, or nil for other issuers. Names of
// repositories and groups qualify only if a token may have no ID, because another customer can register a name that
// was given up. The spelling of the URL does not matter.
func customerClaims(issuer string) []string {
	switch serviceOf(issuer) {
	case "token.actions.githubusercontent.com":
		return []string{"repository_id", "repository_owner_id"}
	case "gitlab.com":
		return []string{"project_id", "namespace_id"}
	case "codeberg.org":
		return []string{"sub", "repository", "repository_id", "repository_owner", "repository_owner_id"}
	case "oidc.circleci.com":
		return []string{"oidc.circleci.com/project-id", "oidc.circleci.com/org-id"}
	case "agent.buildkite.com":
		return []string{"pipeline_id", "organization_id"}
	case "identity.depot.dev":
		return []string{"repository_id", "repository_owner_id", "org_id"}
	case "token.builds.bitrise.io":
		return []string{"app_slug", "sub"}
	case "oidc.codefresh.io":
		return []string{"pipeline_id", "account_id"}
	case "app.terraform.io", "app.eu.terraform.io":
		return []string{"terraform_workspace_id", "terraform_organization_id"}
	case "scalr.io":
		return []string{"scalr_workspace_id", "scalr_environment_id", "scalr_account_id"}
	case "api.pulumi.com":
		return []string{"sub", "org"}
	case "oidc.vercel.com":
		return []string{"project_id", "owner_id"}
	case "oidc.deno.com":
		return []string{"app_id", "org_id"}
	case "oidc.modal.com":
		return []string{"app_id", "workspace_id"}
	case "accounts.google.com":
		return []string{"sub"}
	}
	return nil
}

// serviceOf returns the normalized host of an issuer, or "" for the issuer of one customer on a shared host.
func serviceOf(issuer string) string {
	u, err := url.Parse(issuer)
	if err != nil {
		return ""
	}
	host := strings.TrimPrefix(strings.TrimRight(strings.ToLower(u.Hostname()), "."), "www.")
	pathNamesCustomer := host == "oidc.circleci.com" || host == "oidc.vercel.com"
	if pathNamesCustomer && path.Clean("/"+u.Path) != "/" {
		return ""
	}
	return host
}

func hostOf(issuer string) string {
	u, err := url.Parse(issuer)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// isCommon reports whether any project of an issuer can get a token with a given value of the claim.
func isCommon(claim string) bool {
	return slices.Contains([]string{
		"iss", "iat", "nbf", "exp", "ref", "ref_path", "ref_type", "ref_protected", "base_ref", "head_ref", "branch", "build_branch", "tag",
		"build_tag", "sha", "environment", "environment_protected", "deployment_tier", "event_name", "pipeline_source", "workflow",
		"runner_environment", "repository_visibility", "project_visibility", "run_attempt", "run_number", "email_verified",
		"job_workflow_ref", "job_workflow_sha", "job_source", "runner_id", "environment_action", "user_access_level",
		"oidc.circleci.com/vcs-ref", "oidc.circleci.com/ssh-rerun", "scalr_run_phase",
	}, claim)
}

// checkCustomer rejects a trust for a shared issuer that lacks a claim of [customerClaims].
func checkCustomer(t *clusterpb.Trust) error {
	required := customerClaims(t.GetIssuer())
	if required == nil || slices.ContainsFunc(required, func(name string) bool { return t.GetClaims()[name] != "" }) {
		return nil
	}
	return errtext.Invalidf("all customers of %s share this issuer, so the trust needs the claim %s", hostOf(t.GetIssuer()), strings.Join(required, " or "))
}

// isDisabled reports whether a trust would admit every customer of a shared issuer. Such a trust can be stored, if it
// was added before its issuer was known to be shared. Its logins end too.
func isDisabled(t *clusterpb.Trust) bool {
	return customerClaims(t.GetIssuer()) != nil && hasOnlyCommonClaims(t)
}

func hasOnlyCommonClaims(t *clusterpb.Trust) bool {
	names := claimOrder(t)
	return len(names) == 0 || isCommon(names[0])
}

// Warning explains why a stored trust is disabled or doubtful, or returns "".
func Warning(t *clusterpb.Trust) string {
	err := checkCustomer(t)
	if err == nil {
		return ""
	}
	verdict := "works, but may admit other customers"
	if isDisabled(t) {
		verdict = "is disabled"
	}
	return "the trust " + verdict + ": " + errtext.Line(err) + `; an admin can replace it with "muster user trust rm" and "add"`
}

// checkSelective rejects a trust that would admit every project of its issuer.
func checkSelective(t *clusterpb.Trust) error {
	if strings.ContainsFunc(hostOf(t.GetIssuer()), func(r rune) bool { return r > unicode.MaxASCII }) {
		return errtext.Invalidf("issuer %s: write its host name in ASCII", text.Quote(t.GetIssuer()))
	}
	if err := checkCustomer(t); err != nil {
		return err
	}
	if hasOnlyCommonClaims(t) {
		return errtext.Invalidf("the trust would admit every project of its issuer: add a claim that identifies yours, such as project_id, repository_id or sub")
	}
	return nil
}

// claimOrder returns the names of a trust's claims in the order of comparison: those that identify the customer, then
// the other selective claims, and then the common ones.
func claimOrder(t *clusterpb.Trust) []string {
	customer := customerClaims(t.GetIssuer())
	rank := func(name string) int {
		switch {
		case slices.Contains(customer, name):
			return 0
		case !isCommon(name):
			return 1
		}
		return 2
	}
	return slices.SortedFunc(maps.Keys(t.GetClaims()), func(a, b string) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a, b)) })
}
