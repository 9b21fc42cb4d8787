package backupstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/lineage"
)

// choose returns the name of the newest backup of the line that the user selects.
func choose(ctx context.Context, env *command.Env, destination string, heads []*lineage.Line) (string, error) {
	fmt.Fprintf(env.Err, "%d copies of this cluster have stored backups in %s at the same time:\n", len(heads), destination)
	for _, l := range heads {
		newest := l.Newest()
		fmt.Fprintf(env.Err, "  %s: last backup at %s (%s)\n    %s/%s\n", describe(l), newest.At.Format(time.RFC3339),
			human.Ago(timestamppb.New(newest.At), env.Now()), strings.TrimRight(destination, "/"), newest)
	}
	if !env.AtTerminal() {
		return "", command.Misusef("the history in %s is forked: repeat the command with one of the files above", destination)
	}
	for _, l := range heads {
		if ctx.Err() == nil && env.Confirmed(ctx, "Use the last backup of "+describe(l)+"?") {
			return l.Newest().String(), nil
		}
	}
	return "", errors.New("no backup was selected")
}

func describe(l *lineage.Line) string {
	if !l.Recovered() {
		return "the original cluster"
	}
	return "the cluster recovered at " + l.Start.Format(time.RFC3339)
}

// Forks describes the files of each line of a forked history. The files are ordered by [lineage.Compare].
func Forks(files []File) (notes []string) {
	if len(files) == 0 || files[0].ClusterID != files[len(files)-1].ClusterID {
		return nil
	}
	heads := lineage.Heads(lineage.Lines(files))
	if len(heads) == 1 {
		return nil
	}
	notes = []string{"Several copies of this cluster have stored backups here at the same time:"}
	for _, l := range heads {
		notes = append(notes, fmt.Sprintf("  %s: %d, from %s to %s", describe(l), len(l.Files), l.Files[0], l.Newest()))
	}
	return notes
}
