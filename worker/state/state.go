// Package state persists a node's assignments and task statuses on disk. It lets a worker resume
// after a restart before any manager responds.
package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/internal/sealdb"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/port"
)

// format is the version of the file's layout. A file with a different version is rejected.
const format = 1

// Bucket names. Tasks, statuses and peers are keyed by ID. Ports are keyed by protocol and published port,
// services by ServiceKey, and hosts by name.
const (
	bucketMeta     = "meta"
	bucketTasks    = "tasks"
	bucketStatuses = "statuses"
	bucketPeers    = "peers"
	bucketPorts    = "ports"
	bucketServices = "services"
	bucketHosts    = "hosts"

	keyFormat   = "format"
	keySettings = "settings"
)

// ServiceKey returns the key of a service in one of its networks.
func ServiceKey(s *dispatchpb.MeshService) string { return s.GetServiceId() + "/" + s.GetNetworkId() }

// DB is the open file.
type DB struct {
	file *sealdb.DB
	// settings holds the settings that the last Apply wrote, or nil if that Apply failed.
	settings atomic.Pointer[dispatchpb.Settings]
}

// Open opens or creates the file at path, which is sealed with the given keyring. It returns FailedPrecondition if
// another process has the file open or a newer version of muster wrote it, and DataLoss if it is damaged.
func Open(path string, keys *seal.Keyring) (*DB, error) {
	file, err := sealdb.Open(path, keys)
	if errdefs.IsDataLoss(err) {
		return nil, fmt.Errorf("the worker's state file is unusable (remove it: the managers resend this node's assignments): %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("open the worker's state file: %w", err)
	}
	if err := file.Update(checkFormat); err != nil {
		return nil, errors.Join(fmt.Errorf("open the worker's state file %s: %w", path, err), file.Close())
	}
	return &DB{file: file}, nil
}

// checkFormat rejects a file with a different format, and sets the format of a new file.
func checkFormat(tx *sealdb.Tx) error {
	want := binary.BigEndian.AppendUint32(nil, format)
	got, err := tx.Get(bucketMeta, keyFormat)
	if err != nil {
		return err
	}
	if got != nil && !bytes.Equal(got, want) {
		return fmt.Errorf("it has format %#x, this version reads %#x: %w", got, want, errdefs.ErrFailedPrecondition)
	}
	return tx.Put(bucketMeta, keyFormat, want)
}

// Close closes the file.
func (db *DB) Close() error { return db.file.Close() }

// Reseal seals the file with the current key: see [sealdb.DB.Reseal].
func (db *DB) Reseal() error { return db.file.Reseal() }

// Saved is a node's complete persisted state.
type Saved struct {
	Tasks    map[string]*dispatchpb.TaskAssignment
	Statuses map[string]*clusterpb.TaskStatus
	Peers    []*dispatchpb.Peer
	Ports    []*dispatchpb.MeshPort
	Services []*dispatchpb.MeshService
	Hosts    []*dispatchpb.MeshHost
	// Settings is nil until the node has received settings from a manager.
	Settings *dispatchpb.Settings
}

// Load reads everything.
func (db *DB) Load() (*Saved, error) {
	s := &Saved{Tasks: make(map[string]*dispatchpb.TaskAssignment), Statuses: make(map[string]*clusterpb.TaskStatus)}
	err := db.file.View(func(tx *sealdb.Tx) error {
		v, err := tx.Get(bucketMeta, keySettings)
		if err != nil {
			return err
		}
		if v != nil {
			s.Settings = &dispatchpb.Settings{}
			if err := proto.Unmarshal(v, s.Settings); err != nil {
				return fmt.Errorf("read settings: %w", err)
			}
		}
		return errors.Join(
			each(tx, bucketTasks, func(id string, t *dispatchpb.TaskAssignment) { s.Tasks[id] = t }),
			each(tx, bucketStatuses, func(id string, st *clusterpb.TaskStatus) { s.Statuses[id] = st }),
			each(tx, bucketPeers, func(_ string, p *dispatchpb.Peer) { s.Peers = append(s.Peers, p) }),
			each(tx, bucketPorts, func(_ string, p *dispatchpb.MeshPort) { s.Ports = append(s.Ports, p) }),
			each(tx, bucketServices, func(_ string, svc *dispatchpb.MeshService) { s.Services = append(s.Services, svc) }),
			each(tx, bucketHosts, func(_ string, h *dispatchpb.MeshHost) { s.Hosts = append(s.Hosts, h) }),
		)
	})
	if err != nil {
		return nil, fmt.Errorf("load node state: %w", err)
	}
	return s, nil
}

// each decodes every value of a bucket.
func each[T any, M interface {
	*T
	proto.Message
}](tx *sealdb.Tx, bucket string, f func(key string, m M)) error {
	return tx.ForEach(bucket, func(k string, v []byte) error {
		m := M(new(T))
		if err := proto.Unmarshal(v, m); err != nil {
			return fmt.Errorf("read %s %s: %w", bucket, k, err)
		}
		f(k, m)
		return nil
	})
}

// SaveStatus stores a task's last observed status. It returns once the status is on disk.
func (db *DB) SaveStatus(taskID string, status *clusterpb.TaskStatus) error {
	err := db.file.Batch(func(tx *sealdb.Tx) error { return put(tx, bucketStatuses, taskID, status) })
	if err != nil {
		return fmt.Errorf("save status of task %s: %w", taskID, err)
	}
	return nil
}

// Apply stores the assignments that the managers sent. A full set replaces everything, except that the stored mesh is
// kept if the set is based on it (MeshBase). A delta updates the stored state. A delta that changes nothing is not
// written.
func (db *DB) Apply(a *dispatchpb.Assignments) error {
	if db.isCurrent(a) {
		return nil
	}
	err := db.file.Update(func(tx *sealdb.Tx) error {
		if a.GetFull() {
			replaced := []string{bucketTasks}
			if len(a.GetMeshBase()) == 0 {
				replaced = append(replaced, bucketPeers, bucketPorts, bucketServices, bucketHosts)
			}
			for _, name := range replaced {
				first, last := tx.Bounds(name)
				if err := tx.DeleteRange(name, first, last); err != nil {
					return err
				}
			}
		}
		return errors.Join(applyTasks(tx, a), applyMesh(tx, a), put(tx, bucketMeta, keySettings, a.GetSettings()))
	})
	if err != nil {
		db.settings.Store(nil)
		return fmt.Errorf("save assignments: %w", err)
	}
	db.settings.Store(a.GetSettings())
	return nil
}

// isCurrent reports whether the assignments would leave the file unchanged: their settings equal the stored settings,
// and they set no other field that is persisted.
func (db *DB) isCurrent(a *dispatchpb.Assignments) bool {
	return a.GetSettings() != nil && proto.Equal(a, &dispatchpb.Assignments{
		Index: a.GetIndex(), Base: a.GetBase(), LowWaterMark: a.GetLowWaterMark(), ImageOrders: a.GetImageOrders(), Settings: db.settings.Load(),
		MeshDigest: a.GetMeshDigest(),
	})
}

func applyTasks(tx *sealdb.Tx, a *dispatchpb.Assignments) error {
	var errs []error
	for _, t := range a.GetTasks() {
		errs = append(errs, put(tx, bucketTasks, t.GetTask().GetId(), t))
	}
	for _, id := range a.GetGoneTasks() {
		errs = append(errs, tx.Delete(bucketTasks, id))
	}
	return errors.Join(errs...)
}

func applyMesh(tx *sealdb.Tx, a *dispatchpb.Assignments) error {
	var errs []error
	for _, p := range a.GetPeers() {
		errs = append(errs, put(tx, bucketPeers, p.GetId(), p))
	}
	for _, id := range a.GetGonePeers() {
		errs = append(errs, tx.Delete(bucketPeers, id))
	}
	for _, p := range a.GetPorts() {
		errs = append(errs, put(tx, bucketPorts, port.Of(p).String(), p))
	}
	for _, p := range a.GetGonePorts() {
		errs = append(errs, tx.Delete(bucketPorts, port.Of(p).String()))
	}
	for _, s := range a.GetServices() {
		errs = append(errs, put(tx, bucketServices, ServiceKey(s), s))
	}
	for _, s := range a.GetGoneServices() {
		errs = append(errs, tx.Delete(bucketServices, ServiceKey(s)))
	}
	for _, h := range a.GetHosts() {
		errs = append(errs, put(tx, bucketHosts, h.GetName(), h))
	}
	for _, name := range a.GetGoneHosts() {
		errs = append(errs, tx.Delete(bucketHosts, name))
	}
	return errors.Join(errs...)
}

func put(tx *sealdb.Tx, bucket, key string, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode %s %s: %w", bucket, key, err)
	}
	return tx.Put(bucket, key, data)
}

// Forget deletes a task and its status.
func (db *DB) Forget(taskID string) error {
	err := db.file.Batch(func(tx *sealdb.Tx) error {
		return errors.Join(
			tx.Delete(bucketTasks, taskID),
			tx.Delete(bucketStatuses, taskID),
		)
	})
	if err != nil {
		return fmt.Errorf("delete state of task %s: %w", taskID, err)
	}
	return nil
}
