package image

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Kind is this node's images for "muster inspect".
func Kind(env *command.Env) noun.Kind {
	return noun.Inspect[controlpb.ImageServiceClient, details]{
		Connect: env.Images,
		Get:     inspect,
		Shape:   func(d details) any { return d },
		Pretty:  pretty,
	}.Kind("image", func(d details) (id, name string) { return strings.TrimPrefix(d.ID, "sha256:"), "" })
}

// details are those fields of Docker's image that a node tells, and Platforms.
type details struct {
	ID                    string `json:"Id"`
	RepoTags, RepoDigests []string
	Created               time.Time `json:",omitzero"`
	Size                  int64
	Config                struct{ Labels map[string]string }
	Platforms             []string
}

// Id is how Docker's templates spell ID.
func (d details) Id() string { return d.ID }

func inspect(ctx context.Context, node controlpb.ImageServiceClient, name string) (details, error) {
	all, err := command.Images(ctx, node)
	if err != nil {
		return details{}, fmt.Errorf("list images: %w", err)
	}
	i, err := find(all, name)
	if err != nil {
		return details{}, err
	}
	d := details{ID: i.GetDigest(), Size: i.GetSizeBytes(), Platforms: i.GetPlatforms()}
	d.Config.Labels = i.GetLabels()
	if i.GetCreatedAt() != nil {
		d.Created = i.GetCreatedAt().AsTime()
	}
	for _, same := range all {
		if same.GetDigest() != d.ID {
			continue
		}
		repository, tag := split(same.GetName())
		d.RepoDigests = slices.Compact(append(d.RepoDigests, repository+"@"+d.ID))
		if tag != none {
			d.RepoTags = append(d.RepoTags, repository+":"+tag)
		}
	}
	return d, nil
}

func pretty(w io.Writer, d details, _ time.Time) {
	line := func(key string, values ...string) {
		if len(values) > 0 {
			fmt.Fprintf(w, "%-20s%s\n", key+":", command.Printable(strings.Join(values, " ")))
		}
	}
	line("ID", d.ID)
	line("Tags", d.RepoTags...)
	line("Size", render.Size(d.Size))
	line("Platforms", d.Platforms...)
	line("Labels", render.Pairs(d.Config.Labels)...)
}
