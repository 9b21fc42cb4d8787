package image

import (
	"errors"
	"fmt"
	"io"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// watch shows the progress of a load, pull or push on one updating line, and returns the resulting
// images. Without a terminal it prints each stage once.
func watch(env *command.Env, quiet bool, recv func() (*controlpb.ImageProgress, error)) ([]*clusterpb.NodeImage, error) {
	var images []*clusterpb.NodeImage
	var warnings []string
	stage, open := "", false
	defer func() {
		if open {
			fmt.Fprintln(env.Err)
		}
		for _, warning := range warnings {
			env.Warn(warning)
		}
	}()
	for {
		p, err := recv()
		if errors.Is(err, io.EOF) {
			return images, nil
		}
		if err != nil {
			return nil, err
		}
		images, warnings = append(images, p.GetImages()...), append(warnings, p.GetWarnings()...)
		switch {
		case quiet:
		case env.Screen != nil:
			open = true
			columns, _ := env.Screen()
			fmt.Fprintf(env.Err, "\r\x1b[2K%s", human.Ellipsis(line(p), columns))
		case p.GetStage() != stage:
			fmt.Fprintln(env.Err, p.GetStage())
		}
		stage = p.GetStage()
	}
}

func line(p *controlpb.ImageProgress) string {
	switch {
	case p.GetTotalBytes() > 0:
		return fmt.Sprintf("%s %s of %s", p.GetStage(), human.Size(p.GetDoneBytes()), human.Size(p.GetTotalBytes()))
	case p.GetDoneBytes() > 0:
		return fmt.Sprintf("%s %s", p.GetStage(), human.Size(p.GetDoneBytes()))
	}
	return p.GetStage()
}
