package s3

import (
	"context"
	"encoding/xml"
	"errors"
	"net/url"
	"slices"
	"strings"
)

// rule is a lifecycle rule.
type rule struct {
	ID, Status string
	// Prefix is the form that predates Filter.
	Prefix string
	Filter struct {
		filter
		And filter
	}
	Expiration struct {
		Days int
		Date string
	}
	StorageClasses []string `xml:"Transition>StorageClass"`
	NoncurrentDays int      `xml:"NoncurrentVersionExpiration>NoncurrentDays"`
}

type filter struct {
	Prefix string
	// TagKeys limit a rule to tagged objects.
	TagKeys []string `xml:"Tag>Key"`
}

// prefix returns the rule's prefix. A rule has at most one of the three forms.
func (r rule) prefix() string { return r.Prefix + r.Filter.Prefix + r.Filter.And.Prefix }

// covers reports whether the rule applies to any untagged object whose key begins with prefix.
func (r rule) covers(prefix string) bool {
	own := r.prefix()
	tagged := slices.ContainsFunc(slices.Concat(r.Filter.TagKeys, r.Filter.And.TagKeys), func(key string) bool { return key != "" })
	return r.Status == "Enabled" && !tagged && (strings.HasPrefix(prefix, own) || strings.HasPrefix(own, prefix))
}

// destroys reports whether the rule deletes current objects, or moves them to a class that cannot be read directly.
func (r rule) destroys() bool {
	return r.Expiration.Days > 0 || r.Expiration.Date != "" || slices.ContainsFunc(r.StorageClasses, func(class string) bool {
		return class == "GLACIER" || strings.Contains(strings.ToUpper(class), "ARCHIVE")
	})
}

// DestructiveRules returns the IDs of the lifecycle rules that expire or archive current objects whose keys begin with
// prefix.
func (b Bucket) DestructiveRules(ctx context.Context, prefix string) (ids []string, _ error) {
	rules, err := b.rules(ctx)
	for _, r := range rules {
		if r.covers(prefix) && r.destroys() {
			ids = append(ids, r.ID)
		}
	}
	return ids, err
}

// ExpiresVersions reports whether a lifecycle rule deletes the noncurrent versions of all objects whose keys begin
// with prefix.
func (b Bucket) ExpiresVersions(ctx context.Context, prefix string) (bool, error) {
	rules, err := b.rules(ctx)
	return slices.ContainsFunc(rules, func(r rule) bool {
		return r.covers(prefix) && strings.HasPrefix(prefix, r.prefix()) && r.NoncurrentDays > 0
	}), err
}

func (b Bucket) rules(ctx context.Context) ([]rule, error) {
	resp, err := b.do(ctx, request{action: actionGetLifecycle, query: url.Values{"lifecycle": {""}}})
	if r, ok := errors.AsType[*responseError](err); ok && r.Code == "NoSuchLifecycleConfiguration" {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var configuration struct {
		Rules []rule `xml:"Rule"`
	}
	if err := xml.Unmarshal(resp, &configuration); err != nil {
		return nil, errors.New("the response is not a lifecycle configuration")
	}
	return configuration.Rules, nil
}
