// Package backupprogress lists the backups of volumes and images, and displays them while they run.
package backupprogress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/retention"
	backuppb "github.com/muster/muster/proto/backup/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const (
	// period is the minimum time between two progress lines about the same transfer.
	period = 5 * time.Second
	// logPeriod replaces period without a terminal, and also delays the first line.
	logPeriod = 2 * time.Minute
	// idLength is the number of digits of a backup's ID that restic shows.
	idLength = 8
)

// ShortID abbreviates a backup's ID.
func ShortID(b *nodepb.RepositoryBackup) string { return b.GetId()[:min(idLength, len(b.GetId()))] }

// Follow prints the progress of a stream to standard error and its results to standard output, and returns all
// failures. With quiet, it prints only the IDs.
func Follow[R interface {
	GetUpdate() *backuppb.TransferUpdate
}](env *command.Env, receive func() (R, error), quiet bool) error {
	var failures []error
	shown := make(map[string]shownLine)
	for {
		r, err := receive()
		if errors.Is(err, io.EOF) {
			return errors.Join(failures...)
		}
		if err != nil {
			return errors.Join(append(failures, err)...)
		}
		u := r.GetUpdate()
		warnDrop(env, u)
		switch name, result := subject(u), u.GetResult(); {
		case result.GetErr() != "":
			failures = append(failures, fmt.Errorf("cannot back up %s: %s", name, result.GetErr()))
		case result != nil && quiet:
			fmt.Fprintln(env.Out, ShortID(result.GetBackup()))
		case result != nil:
			fmt.Fprintln(env.Out, summary(u))
		case !quiet:
			shown[name] = shown[name].update(env, fmt.Sprintf("%s: %s of %s", name, human.Size(u.GetProgress().GetDoneBytes()), human.Size(u.GetProgress().GetTotalBytes())))
		}
	}
}

// shownLine is the last progress line of a transfer.
type shownLine struct {
	text string
	at   time.Time
}

// update prints a line if it is new and due, and returns the last line.
func (last shownLine) update(env *command.Env, text string) shownLine {
	now, interval := env.Now(), period
	if env.Screen == nil {
		interval = logPeriod
		last.at = cmp.Or(last.at, now)
	}
	if text == last.text || now.Sub(last.at) < interval {
		return last
	}
	fmt.Fprintln(env.Err, text)
	return shownLine{text, now}
}

func warnDrop(env *command.Env, u *backuppb.TransferUpdate) {
	if drop := u.GetDrop(); drop != nil {
		env.Warn(command.Printable(fmt.Sprintf(`%s may have lost data: %s, and is held: restore it, or run "muster volume backups accept %s"`,
			subject(u), retention.Describe(drop), u.GetResult().GetName())))
	}
}

func subject(u *backuppb.TransferUpdate) string {
	name := command.Printable(cmp.Or(u.GetResult().GetName(), u.GetProgress().GetName()))
	if u.GetImage() {
		return "image " + name
	}
	return "volume " + name
}

func summary(u *backuppb.TransferUpdate) string {
	b := u.GetResult().GetBackup()
	details := human.Size(b.GetSizeBytes())
	if u.GetImage() {
		return fmt.Sprintf("Backed up %s (%s).", subject(u), details)
	}
	if u.GetPause() != nil {
		details += fmt.Sprintf(", %s added, paused for %s", human.Size(b.GetAddedBytes()), u.GetPause().AsDuration().Round(time.Millisecond))
	}
	return fmt.Sprintf("Backed up %s on %s as %s (%s).", subject(u), command.Printable(b.GetHostname()), ShortID(b), details)
}

// WithClient calls f, and calls it again while there is no leader.
func WithClient(ctx context.Context, env *command.Env, f func(backuppb.VolumeBackupServiceClient) error) error {
	api, err := command.Client(env, backuppb.NewVolumeBackupServiceClient)()
	if err != nil {
		return err
	}
	if err := client.AwaitLeader(ctx, env.Err, func() error { return f(api) }); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// List returns the backups of a volume, oldest first, or the last backup of each volume if name is empty.
func List(ctx context.Context, env *command.Env, name string) ([]*backuppb.VolumeBackup, error) {
	found, _, err := list(ctx, env, name)
	return found, err
}

// ListAndWarn is like [List], and warns of each backup that the result lacks because it is unreadable.
func ListAndWarn(ctx context.Context, env *command.Env, name string) ([]*backuppb.VolumeBackup, error) {
	found, unreadable, err := list(ctx, env, name)
	for _, id := range unreadable {
		env.Warn(command.Printable(fmt.Sprintf(`backup %.8s is damaged, and may be the newest: for the remedy, run "muster volume backups check %s"`, id, name)))
	}
	return found, err
}

func list(ctx context.Context, env *command.Env, name string) (found []*backuppb.VolumeBackup, unreadable []string, _ error) {
	err := WithClient(ctx, env, func(api backuppb.VolumeBackupServiceClient) error {
		found, unreadable = nil, nil
		stream, err := api.ListVolumeBackups(ctx, &backuppb.ListVolumeBackupsRequest{Name: name})
		for err == nil {
			var r *backuppb.ListVolumeBackupsResponse
			r, err = stream.Recv()
			found = append(found, r.GetBackups()...)
			unreadable = append(unreadable, r.GetUnreadableIds()...)
		}
		return err
	})
	return found, unreadable, err
}
