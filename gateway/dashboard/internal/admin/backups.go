package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// backupPage offers no download, because a backup contains the cluster's CA and secrets.
var backupPage = ui.Content{Template: Templates.Named("backups"), Load: loadBackups}

const (
	// oldBackup is the age at which the last backup causes a warning, even if the schedule requires no newer one.
	oldBackup = 8 * 24 * time.Hour
	// listTimeout limits listing the destination, so that a destination that hangs does not hide the last error.
	listTimeout = 4 * time.Second
	// recipientWidth shortens post-quantum keys, which would fill the screen.
	recipientWidth = 70
)

type backupView struct {
	// Warning explains a status that needs attention.
	Warning    string
	Scheduled  bool
	Attempts   []attemptRow
	Recipients []string
	// Files is nil if the session may not list the backups, or if listing them failed with ListErr.
	Files   *ui.List[fileRow]
	ListErr error
}

type attemptRow struct {
	Status       ui.Status
	At           *timestamppb.Timestamp
	Node, Result string
}

type fileRow struct {
	backup.FileName
	Taken *timestamppb.Timestamp
	Size  string
}

// Texts returns the searchable text of the row.
func (f fileRow) Texts() []string { return []string{f.String(), f.At.Format(time.DateTime)} }

// backupState returns the state of the cluster's backups, and an explanation unless they are up to date.
func backupState(c *clusterpb.Cluster, now time.Time) (state, warning string) {
	b := c.GetBackups()
	last := "no backup has succeeded"
	if at := b.GetLastSuccess().GetAt(); at != nil {
		last = "the last backup succeeded " + human.Ago(at, now)
	}
	shared, missing := lineage.Warnings(b)
	switch {
	case b == nil:
		return "not scheduled", "no backups are scheduled: without a backup, losing all managers loses the cluster's services and secrets"
	case b.GetFailures() > 0:
		return "failing", fmt.Sprintf("backups fail (%d in a row), and %s: %s", b.GetFailures(), last, human.Printable(b.GetLastFailure().GetErr()))
	case backup.Overdue(b, now):
		return "overdue", "the scheduled backup is overdue: " + last
	case b.GetLastSuccess() == nil:
		return "pending", "the first scheduled backup has not finished yet"
	case missing != "":
		return "backup missing", missing
	case shared != "":
		return "destination shared", shared
	case backup.Outdated(c) != "":
		return "outdated", backup.Outdated(c) + ": nodes would reject a cluster restored from it"
	case now.Sub(b.GetLastSuccess().GetAt().AsTime()) > oldBackup:
		return "no recent backup", last + ": take a backup now, or schedule backups more often"
	}
	return "up to date", ""
}

// backupHealth selects the findings of the cluster's own backups.
func backupHealth(all ui.Health) ui.Health {
	failures := all.Only(whypb.Cause_CAUSE_BACKUP_FAILED, whypb.Cause_CAUSE_BACKUP_MISSING, whypb.Cause_CAUSE_BACKUP_DESTINATION_SHARED)
	return failures.Where(func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_CLUSTER
	})
}

// LoadBackupAdvice returns the data of the template "backup-advice". It is empty if the cluster does not respond.
func LoadBackupAdvice(ctx context.Context, r *ui.Request) string {
	c, err := ui.GetCluster(ctx, r.Conn, detailTimeout)
	if err != nil {
		return ""
	}
	return backupAdvice(r, c, r.Findings().All())
}

// backupAdvice reports a missing or infrequent schedule, which is not a finding, to the users who can fix it.
func backupAdvice(r *ui.Request, c *clusterpb.Cluster, all ui.Health) string {
	if !r.Allows("POST", "/backups/run") || len(backupHealth(all).Findings) > 0 {
		return ""
	}
	_, warning := backupState(c, time.Now())
	return warning
}

func loadBackups(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	c, err := ui.GetCluster(ctx, r.Conn, ui.LeaderTimeout)
	if err != nil {
		return nil, err
	}
	b := c.GetBackups()
	v := backupView{Scheduled: b != nil, Attempts: attemptsOf(b)}
	state := ui.Status{Tone: ui.Good}
	if state.Text, v.Warning = backupState(c, time.Now()); v.Warning != "" {
		state.Tone = ui.Muted
	}
	if s.Status = backupHealth(r.Findings().All()).Tint(state); b == nil {
		return v, nil
	}
	s.Facts = scheduleFacts(c)
	for _, key := range b.GetSpec().GetRecipients() {
		v.Recipients = append(v.Recipients, human.Ellipsis(key, recipientWidth))
	}
	if !r.Allows("POST", "/backups/run") { // listing needs the same permission
		return v, nil
	}
	files, err := listBackups(ctx, r)
	run := ui.Action{Label: "Back up now", Path: "/backups/run"}
	if keep := int(b.GetSpec().GetKeep()); keep > 0 && len(files) >= keep {
		run.Confirm = fmt.Sprintf("Back up now?\nThe schedule keeps the newest %d besides the scheduled ones, so an earlier extra backup may be deleted.", keep)
	}
	s.Actions = []ui.Action{run}
	if v.ListErr = err; err == nil {
		v.Files = new(ui.Search(r, files))
	}
	return v, nil
}

func scheduleFacts(c *clusterpb.Cluster) []ui.Fact {
	spec, keep, next, addressing := c.GetBackups().GetSpec(), policy.FormatRetention(c.GetBackups().GetSpec().GetRetention()), "now", ""
	if spec.GetKeep() > 0 {
		keep = strconv.Itoa(int(spec.GetKeep()))
	}
	if at := backup.NextAttemptIn(c); at.After(time.Now()) {
		next = human.InZone(timestamppb.New(at), spec.GetTimeZone())
	}
	if spec.GetS3VirtualHosted() {
		addressing = "virtual-hosted"
	}
	return []ui.Fact{
		ui.Plain("Schedule", spec.GetSchedule()), ui.Plain("Time zone", spec.GetTimeZone()), ui.Plain("Next attempt", next),
		ui.Plain("Keep", keep), ui.Plain("Former retention", retention.WaitOf(c.GetBackupRetention(), time.Now()).String()),
		ui.Plain("Destination", spec.GetDestination()), ui.Plain("S3 endpoint", spec.GetS3Endpoint()),
		ui.Plain("S3 addressing", addressing), ui.Plain("S3 region", spec.GetS3Region()), ui.Plain("S3 secret", spec.GetS3Secret()),
	}
}

func attemptsOf(b *clusterpb.BackupSchedule) (rows []attemptRow) {
	add := func(a *clusterpb.BackupAttempt, status ui.Status, result string) {
		if a != nil {
			rows = append(rows, attemptRow{status, a.GetAt(), human.Printable(a.GetHostname()), human.Printable(result)})
		}
	}
	success, failure := b.GetLastSuccess(), b.GetLastFailure()
	add(success, ui.Status{Text: "last success", Tone: ui.Good}, fmt.Sprintf("%s (%s)", success.GetName(), human.Size(success.GetSizeBytes())))
	if b.GetFailures() > 0 {
		add(failure, ui.Status{Text: "last failure", Tone: ui.Bad}, failure.GetErr())
	} else {
		add(failure, ui.Status{Text: "last failure, resolved", Tone: ui.Idle}, failure.GetErr())
	}
	return rows
}

// listBackups returns the stored backups, newest first.
func listBackups(ctx context.Context, r *ui.Request) (rows []fileRow, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	files, err := client.ListBackups(ctx, backuppb.NewBackupServiceClient(r.Conn), nil)
	if errdefs.IsDeadlineExceeded(err) {
		return nil, fmt.Errorf(`the destination did not respond within %s; "muster swarm backup ls" waits longer`, listTimeout)
	}
	for _, f := range files {
		if name, ok := backup.ParseFileName(f.GetName()); ok {
			rows = append(rows, fileRow{name, timestamppb.New(name.At), human.Size(f.GetSizeBytes())})
		}
	}
	slices.SortFunc(rows, func(a, b fileRow) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Index, a.Index)) })
	return rows, err
}

func runBackup(ctx context.Context, r *ui.Request, _ url.Values) (string, error) {
	_, err := backuppb.NewBackupServiceClient(r.Conn).RunBackupSchedule(ctx, &backuppb.RunBackupScheduleRequest{})
	return "", err
}
