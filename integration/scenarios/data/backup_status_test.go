package data

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
)

func TestStatusIgnoresBackupsThatAreGone(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.muster("backup status --exit-code", 0, `\nvolume +data +changes since`)
		o.Repositories.Fail(errors.New("no route to host"))
		o.muster("backup status --exit-code", 1, `data +unknown \(unreadable\).*cannot be read: [^\n]*no route to host`)
		o.Repositories.Fail(nil)

		o.Repositories.Remove("/data")
		o.muster("backup status", 0, `data +everything +everything.*wal +everything +everything`)
		o.muster("backup status --exit-code", 1, "not protected: volume data, volume wal")
	})
}

func TestStatusNeedsTheBackupOfTheCluster(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.must(os.RemoveAll(filepath.Join(o.WorkDir, "bucket")))
		o.must(os.Mkdir(filepath.Join(o.WorkDir, "bucket"), 0o700))
		o.muster("backup status --exit-code", 1, `state +everything +everything.*data [^\n]* everything.*no backup of the cluster: run "muster backup setup"`)
	})
}

func TestStatusOfAnEmptyBackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name app --constraint node.hostname==w1 --mount source=files,target=/d nginx", "volume backups create files")
		o.muster("backup status --exit-code", 0, "files +changes since")
		o.fill("w1", "rows", "files")
		o.muster("backup status --exit-code", 1, "files +everything +everything.*is empty: run .muster volume backups create files")
		o.do("volume backups create files", "backup status --exit-code")
	})
}

func TestStatusFollowsTheRanking(t *testing.T) {
	withRecreatedVolume(t, func(o *restoreOperator, _ string) {
		o.muster("backup status --exit-code", 1, `files +unknown \(volume-backup-shrunk\).*volume backups accept files`)
		o.do("volume backups accept files", "backup status --exit-code")
	})
}

func TestStatusAcceptsBackupsThatAreOff(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume create --backup off cache",
			"service create -q --name app --mount source=cache,target=/d --mount type=bind,source=/etc/localtime,target=/etc/localtime nginx")
		time.Sleep(time.Minute)
		o.expectNone(o.muster("backup status --exit-code", 0, "cache +everything +everything"), "--backup daily")
		o.do("service create -q --name web --mount type=bind,source=/srv/up,target=/up nginx")
		o.muster("backup status --exit-code", 1, "not protected: bind mount /srv/up\n")
	})
}

func TestUsersSeeTheirOwnStatus(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.do("service create -q --name other --mount source=private,target=/d --mount type=bind,source=/srv/other,target=/o redis")
		for role, patterns := range map[string][]string{
			"viewer":              {"shop_data", "/srv/up", "private", "/srv/other"},
			"deployer,stack=shop": {"shop_data", "/srv/up", "!private", "!other"},
		} {
			user := scenario.ConnectUser(o.T().Context(), o.Cluster, role[:6], role)
			user.Expect(o.T().Context(), "ListExposures", append(patterns, scenario.Succeeds)...)
			user.Close()
		}
	})
}
