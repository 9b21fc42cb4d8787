package backup

import (
	"fmt"
	"strings"

	"github.com/muster/muster/internal/text"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

// Unprotected lists the data that is in no backup. It is the JSON form of [backuppb.ListUnprotectedResponse].
type Unprotected struct {
	Items   []UnprotectedItem
	Omitted uint32 `json:",omitempty"`
}

// UnprotectedItem is the JSON form of [backuppb.UnprotectedItem].
type UnprotectedItem struct {
	Kind, Name, Reason string
	Services           []string `json:",omitempty"`
}

// UnprotectedOf converts a response. It returns nil for an empty list.
func UnprotectedOf(r *backuppb.ListUnprotectedResponse) *Unprotected {
	if len(r.GetItems()) == 0 && r.GetOmitted() == 0 {
		return nil
	}
	u := &Unprotected{Omitted: r.GetOmitted()}
	for _, i := range r.GetItems() {
		u.Items = append(u.Items, UnprotectedItem{Kind: i.GetKind(), Name: i.GetName(), Reason: i.GetReason(), Services: i.GetServices()})
	}
	return u
}

// Lines returns a printable line for each item. u may be nil.
func (u *Unprotected) Lines() (lines []string) {
	if u == nil {
		return nil
	}
	for _, i := range u.Items {
		line := i.Kind + " " + i.Name
		if len(i.Services) > 0 {
			line += " (used by " + strings.Join(i.Services, ", ") + ")"
		}
		lines = append(lines, text.Printable(line+": "+i.Reason))
	}
	if u.Omitted > 0 {
		lines = append(lines, fmt.Sprintf("%d more items", u.Omitted))
	}
	return lines
}
