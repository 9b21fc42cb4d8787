package backup

import (
	"context"

	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/internal/volume/repository"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// storePassword encrypts a repository's password to the recipients, and returns the repository without its former ones.
// New recipients also get the passwords of those, because the old private key may be lost.
func (s *Scheduler) storePassword(ctx context.Context, st *state.State, name string) (*nodepb.Repository, error) {
	repo, err := repository.Of(st, destination(st), name)
	if err != nil {
		return nil, err
	}
	all := restic.Generations(repo)
	if set, _ := state.BackupSet(st, name); set.GetRecipientsDigest() == recipientsDigest(st) {
		all = all[:1]
	}
	for i, r := range all {
		needed := i == 0
		if !needed {
			needed, err = s.cfg.Cluster.Has(ctx, st, repository.PasswordFile(r))
		}
		if needed {
			err = s.cfg.Cluster.PutEncrypted(ctx, st, repository.PasswordFile(r), r.GetPassword()+"\n")
		}
		if err != nil {
			return nil, err
		}
	}
	return all[0], nil
}
