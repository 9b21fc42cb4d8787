// Package dataimport copies a project's data from the client into the new volumes of a stack.
package dataimport

import (
	"context"
	"io"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/volumedata"
	"github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Import fills a volume that objects declares. Without a survey, it creates only the empty file or the empty
// directories. It never replaces data, and the node keeps nothing unless the entire archive arrives.
func Import(ctx context.Context, env *command.Env, objects *clusterpb.ObjectSet, v project.Volume, data *Survey) error {
	nodeID, err := chooseNode(ctx, env, objects, v.Name)
	if err != nil {
		return err
	}
	if err := declare(ctx, env, objects, v.Name); err != nil {
		return err
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		if data == nil {
			w.CloseWithError(packBlank(w, v))
		} else {
			w.CloseWithError(pack(w, v, *data))
		}
	}()
	return volumedata.Restore(ctx, env, &controlpb.RestoreVolumeRequest{Name: v.Name, Node: nodeID}, nil, r)
}

// declare creates the volume's record, so that the volume belongs to the stack. An interrupted import has left one.
func declare(ctx context.Context, env *command.Env, objects *clusterpb.ObjectSet, name string) error {
	api, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return err
	}
	for _, declared := range objects.GetVolumes() {
		if declared.GetSpec().GetName() == name {
			_, err = api.CreateVolume(ctx, &controlpb.CreateVolumeRequest{Spec: declared.GetSpec(), Policy: declared.GetPolicy()})
		}
	}
	if errdefs.IsAlreadyExists(err) {
		return nil
	}
	return err
}
