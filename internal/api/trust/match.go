package trust

import (
	"iter"
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Candidate is a trust with its user.
type Candidate struct {
	User  *clusterpb.User
	Trust *clusterpb.Trust
}

// Candidates returns the trusts of an issuer.
func Candidates(users iter.Seq[*clusterpb.User], issuer string) (found []Candidate) {
	for u := range users {
		for _, t := range u.GetTrusts() {
			if t.GetIssuer() == issuer {
				found = append(found, Candidate{u, t})
			}
		}
	}
	return found
}

// Match returns the first candidate that admits the token. If user is not empty, only that user's trusts count.
func (t Token) Match(candidates []Candidate, user string) (Candidate, error) {
	var matches []Candidate
	var users []string
	var disabled string
	for _, c := range candidates {
		switch _, failed := t.compare(c.Trust); {
		case failed != "" || !c.isFor(user):
		case isDisabled(c.Trust):
			disabled = Warning(c.Trust)
		default:
			matches = append(matches, c)
			users = append(users, c.User.GetName())
		}
	}
	users = slices.Compact(users)
	switch {
	case len(users) == 1:
		return matches[0], nil
	case len(users) == 0 && disabled != "":
		return Candidate{}, rejectf("a trust matches the ID token, but %s", disabled)
	case len(users) == 0:
		return Candidate{}, t.mismatch(candidates, user)
	}
	return Candidate{}, errtext.Invalidf("several users trust this job: select one of %.300s with --user", strings.Join(users, ", "))
}

func (c Candidate) isFor(user string) bool { return user == "" || user == c.User.GetName() }

// compare returns the first claim of a trust that the token fails, or "", and the number of claims before it.
func (t Token) compare(trust *clusterpb.Trust) (passed int, failed string) {
	for _, name := range claimOrder(trust) {
		if t.claims.text(name) != trust.GetClaims()[name] {
			return passed, name
		}
		passed++
	}
	return passed, ""
}

// mismatch names the failed claim of the closest trust, but never the expected value. A token of another project fails
// the first claim of every trust. Its error therefore depends neither on the other claims nor on the requested user.
func (t Token) mismatch(candidates []Candidate, user string) error {
	mostPassed, claim := -1, ""
	for _, c := range candidates {
		if passed, failed := t.compare(c.Trust); passed > mostPassed && (passed == 0 || c.isFor(user)) {
			mostPassed = passed
			claim = failed
		}
	}
	switch value := t.claims.text(claim); {
	case claim == "":
		return rejectf("no trust of the requested user matches the ID token")
	case value == "":
		return rejectf("no trust matches the ID token: its claim %s is missing, or is not a string, number or boolean", text.Quote(claim))
	default:
		return rejectf("no trust matches the ID token: its claim %s is %.256q", text.Quote(claim), value)
	}
}
