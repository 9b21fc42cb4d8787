package image

import (
	"context"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
)

// imageNames lists the tagged images on this node as REPOSITORY:TAG.
func imageNames(ctx context.Context, env *command.Env) ([]string, error) {
	node, err := env.Images()
	if err != nil {
		return nil, err
	}
	all, err := client.ListImages(ctx, node)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, i := range all {
		if repository, tag := human.SplitImage(i.GetName()); tag != human.NoTag {
			names = append(names, repository+":"+tag)
		}
	}
	return names, nil
}
