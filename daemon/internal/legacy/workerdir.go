package legacy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/sealdb"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/state"
)

const workerFile = "tasks.db"

// oldWorker is the content of a worker directory of the old release.
type oldWorker struct {
	assignments *dispatchpb.Assignments
	statuses    map[string]*clusterpb.TaskStatus
}

// readWorker is like readRaft, for the worker's directory.
func readWorker(dir string) (write func(dir string) error, err error) {
	path := filepath.Join(dir, workerFile)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // nothing to migrate
	}
	db, err := sealdb.Open(path, nil)
	if err != nil {
		return nil, fmt.Errorf("%w; the managers resend its content if you remove it", err)
	}
	err = db.View(func(tx *sealdb.Tx) error {
		data, err := tx.Get("meta", "settings")
		if settings, _ := decodeOld("dispatch.v1.Settings", data); areSubnets(stringList(settings, "ingress_subnets")) {
			old := oldWorker{&dispatchpb.Assignments{Settings: upgrade(new(dispatchpb.Settings), settings)}, make(map[string]*clusterpb.TaskStatus)}
			write, err = old.write, old.read(tx)
		}
		return err
	})
	return write, errors.Join(err, db.Close())
}

func (o oldWorker) read(tx *sealdb.Tx) error {
	a := o.assignments
	return errors.Join(
		upgradeBucket(tx, "tasks", func(_ string, t *clusterpb.Task) {
			a.Tasks = append(a.Tasks, &dispatchpb.TaskAssignment{Task: finishTask(t)})
		}),
		upgradeBucket(tx, "statuses", func(id string, s *clusterpb.TaskStatus) { finishStatus(s); o.statuses[id] = s }),
		upgradeBucket(tx, "peers", func(_ string, p *dispatchpb.Peer) { a.Peers = append(a.Peers, p) }),
		upgradeBucket(tx, "ports", func(_ string, p *dispatchpb.MeshPort) { a.Ports = append(a.Ports, p) }),
	)
}

// upgradeBucket upgrades every value of a bucket.
func upgradeBucket[T any, M interface {
	*T
	proto.Message
}](tx *sealdb.Tx, bucket string, use func(key string, m M)) error {
	return tx.ForEach(bucket, func(key string, data []byte) error {
		m := M(new(T))
		old, err := decodeOld(m.ProtoReflect().Descriptor().FullName(), data)
		if err != nil {
			return fmt.Errorf("%s: read %s %s: %w", workerFile, bucket, key, err)
		}
		use(key, upgrade(m, old))
		return nil
	})
}

func (o oldWorker) write(dir string) error {
	db, err := state.Open(filepath.Join(dir, workerFile), nil)
	if err != nil {
		return err
	}
	err = db.Apply(o.assignments)
	for id, status := range o.statuses {
		err = errors.Join(err, db.SaveStatus(id, status))
	}
	return errors.Join(err, db.Close())
}
