package admit

import (
	"fmt"
	"path"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/raftstore/state"
)

// database is a server whose image sets passwords only when it initializes an empty data directory.
type database struct {
	name string
	// images are the last parts of the repositories. dirs identify an image of another name, such as a user's build.
	images, dirs []string
	// passwords has the variables for each password. Each variable also has a form with the suffix _FILE.
	passwords [][]string
}

func databases() []database {
	list := strings.Fields
	return []database{
		{
			name: "Postgres", images: list("postgres postgresql postgis pgvector timescaledb timescaledb-ha"),
			dirs: list("/var/lib/postgresql /bitnami/postgresql"), passwords: [][]string{list("POSTGRES_PASSWORD POSTGRESQL_PASSWORD")},
		},
		{
			name: "MySQL or MariaDB", images: list("mysql mysql-server mariadb percona percona-server"), dirs: list("/var/lib/mysql"),
			passwords: [][]string{list("MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD"), list("MARIADB_PASSWORD MYSQL_PASSWORD")},
		},
		{name: "MongoDB", images: list("mongo"), dirs: list("/data/db"), passwords: [][]string{list("MONGO_INITDB_ROOT_PASSWORD")}},
	}
}

// passwordWarnings warns about each changed password of a database that keeps its data, and therefore its password.
func passwordWarnings(r Result, s Service) (warnings []string) {
	for _, old := range s.Old.GetSpec().GetTask().GetContainers() {
		containers := s.New.GetSpec().GetTask().GetContainers()
		i := slices.IndexFunc(containers, func(c *clusterpb.ContainerSpec) bool { return c.GetName() == old.GetName() })
		if i < 0 {
			continue
		}
		for _, db := range databases() {
			for _, variables := range db.passwords {
				was, _ := passwordOf(r.Before, s.Old, old, variables)
				is, origin := passwordOf(r.After, s.New, containers[i], variables)
				if was == "" || is == "" || was == is {
					continue
				}
				if data := db.keptData(r, s, old); data != "" {
					warnings = append(warnings, fmt.Sprintf("service %s: the password in %s changes, but %s has data, and %s sets a password "+
						"only in a new database: clients with the new one are locked out, unless you have also set it in the database",
						s.New.GetSpec().GetName(), origin, data, db.name))
				}
			}
		}
	}
	return warnings
}

// keptData describes the source of the database's data in a container. It returns "" if there is no data, or if the
// change replaces the source.
func (db database) keptData(r Result, s Service, c *clusterpb.ContainerSpec) string {
	ref, _ := image.Parse(c.GetImage()) // the spec is valid
	isKnownImage := slices.Contains(db.images, path.Base(ref.FamiliarName()))
	mounts := slices.DeleteFunc(slices.Clone(c.GetMounts()), func(m *clusterpb.Mount) bool {
		return !slices.ContainsFunc(db.dirs, func(dir string) bool { return strings.HasPrefix(path.Clean(m.GetTarget())+"/", dir+"/") })
	})
	if len(mounts) == 0 && isKnownImage { // a setting such as PGDATA has moved the directory
		mounts = c.GetMounts()
	}
	for _, m := range mounts {
		isKept := sourceAt(s.New.GetSpec().GetTask(), c.GetName(), m.GetTarget()) == describeSource(m)
		if isKept && hasLiveData(r.Before, s.Old, c.GetName(), m) {
			return describeSource(m)
		}
	}
	return ""
}

// passwordOf returns the password that the first of the variables gives a container, and names its origin. The images
// ignore the newlines at the end of a file.
func passwordOf(st *state.State, svc *clusterpb.Service, c *clusterpb.ContainerSpec, variables []string) (password, origin string) {
	env := make(map[string]string)
	for _, entry := range c.GetEnv() {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	for _, name := range variables {
		if env[name] != "" {
			return env[name], name
		}
		for _, ref := range c.GetFiles() {
			if file.Path(ref) == path.Clean(env[name+"_FILE"]) {
				resolved := file.Resolved(svc.GetFiles(), ref)
				content, _ := st.FileContent(resolved.GetFileId(), resolved.GetRevision())
				return strings.TrimRight(string(content), "\n"), file.Word(ref.GetKind()) + " " + ref.GetName()
			}
		}
	}
	return "", ""
}
