package admin

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestBackupState(t *testing.T) {
	const day = 24 * time.Hour
	taken := time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC)
	for _, tt := range []struct {
		schedule string
		age      time.Duration
		failures uint32
		version  uint64
		want     string
	}{
		{"@daily", time.Hour, 0, 1, "up to date"},
		{"@daily", day, 1, 1, "failing"},
		{"@daily", 2 * day, 9, 1, "failing"},
		{"@daily", 2 * day, 0, 1, "overdue"},
		{"@daily", time.Hour, 0, 8, "outdated"},
		{"@yearly", 7 * day, 0, 1, "up to date"},
		{"@yearly", 9 * day, 0, 1, "no recent backup"},
	} {
		got, warning := backupState(&clusterpb.Cluster{Backups: &clusterpb.BackupSchedule{
			Spec: &clusterpb.BackupSpec{Schedule: tt.schedule}, Failures: tt.failures, Version: tt.version,
			LastSuccess: &clusterpb.BackupAttempt{At: timestamppb.New(taken), Name: "muster-c-20260101T000001Z-7.age"},
		}}, taken.Add(tt.age))
		if got != tt.want || (warning == "") != (got == "up to date") {
			t.Errorf("%+v: got %v, %q", tt, got, warning)
		}
	}
}

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		age, left time.Duration
		want      ui.Tone
	}{{day, 29 * day, ui.Good}, {25 * day, 5 * day, ui.Muted}, {350 * day, 15 * day, ui.Good}, {time.Hour, 7 * time.Hour, ui.Good}, {day, -time.Hour, ui.Idle}} {
		c := &clusterpb.Credential{CreatedAt: timestamppb.New(time.Now().Add(-tt.age)), ExpiresAt: timestamppb.New(time.Now().Add(tt.left))}
		if got := expiry(c); got.Tone != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestExpiryHasTheToneOfItsFinding(t *testing.T) {
	expiring := &clusterpb.Finding{Code: "credential-expiring", Key: "abc", Severity: clusterpb.Finding_SEVERITY_WARNING}
	findings := func() ui.Findings { return ui.IndexFindings([]*clusterpb.Finding{expiring}, true, nil, nil) }
	for id, want := range map[string]ui.Tone{"abcdef": ui.Warn, "replaced": ui.Muted} {
		c := &clusterpb.Credential{Id: id, CreatedAt: timestamppb.New(time.Now().AddDate(0, -1, 0)), ExpiresAt: timestamppb.New(time.Now().Add(time.Hour))}
		if got := expiryStatus(c, findings); got.Tone != want {
			t.Errorf("%s: got %v", id, got)
		}
	}
}

func TestProviderUserHasNoForms(t *testing.T) {
	u := &clusterpb.User{Name: "oidc:eve", Identity: &clusterpb.Identity{Subject: "eve"}}
	r := &ui.Request{URL: &url.URL{}, Admin: true}
	html, err := (&ui.Page{Request: r, Content: userPage, Data: profileOf(r, u)}).Fragment()
	if page := string(html); err != nil || strings.Contains(page, `method="post"`) || !strings.Contains(page, "muster auth oidc") {
		t.Errorf("%v: %s", err, page)
	}
}
