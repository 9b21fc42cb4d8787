package layout

import (
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/muster/muster/internal/volume/project"
)

// The lists are in lower case.
const (
	// placeholders keep an empty directory in git, or are left by file managers.
	placeholders = ".gitkeep .keep .gitignore .empty .placeholder .ds_store thumbs.db desktop.ini"
	// databaseExtensions and databaseNames identify the files of databases.
	databaseExtensions = ".db .sqlite .sqlite3 .rdb .aof"
	databaseNames      = "pg_version ibdata1 aria_log_control wiredtiger acme.json .ha_version"
	// sourceNames mark the top directory of source code.
	sourceNames = ".git dockerfile package.json go.mod manage.py requirements.txt pyproject.toml composer.json gemfile cargo.toml pom.xml " +
		composeNames
	composeNames = "compose.yaml compose.yml docker-compose.yaml docker-compose.yml"
	// fileExtensions and fileNames identify a file that does not exist on the client. Directories have dots too, as in
	// conf.d, data.ms and example.com.
	fileExtensions = ".conf .cfg .cnf .config .ini .env .toml .yaml .yml .json .hjson .xml .properties .txt .csv .sql .sh .py .js .php .rb .exs " +
		".html .css .png .svg .ico .pem .crt .key .pub .htpasswd .template .sock .log"
	fileNames = "caddyfile corefile dockerfile"
	// authoredExtensions and authoredNames identify code and handwritten configuration. They omit the formats in which
	// applications store state, dumps or documents, such as JSON, XML, SQL and Markdown.
	authoredExtensions = ".ts .tsx .js .mjs .cjs .py .rb .php .lua .exs .sh .conf .cfg .cnf .env .toml .yaml .yml .jsonc .example .sample " + templateExtensions
	authoredNames      = "deno.json deno.lock import_map.json package.json tsconfig.json readme.md " + fileNames
	// templateExtensions identify the files that an entrypoint expands.
	templateExtensions = ".template .tmpl .tpl"
	// dataWords are the names of directories in which applications store their state.
	dataWords = "data db database storage uploads"
	// dataParents are the names of directories that have one data directory for each service. A directory named db or
	// database often has migrations instead.
	dataParents = "data appdata volumes"
	// dataTargets are the directories outside /var/lib to which images write their state.
	dataTargets = "/config /data /etc/letsencrypt /etc/pihole /etc/wireguard"
)

func isListed(list, word string) bool {
	return slices.Contains(strings.Fields(list), strings.ToLower(word))
}

func isDatabaseFile(name string) bool {
	return !isListed(placeholders, name) && (isListed(databaseExtensions, path.Ext(name)) || isListed(databaseNames, name))
}

// isDataFile reports whether the name of a mounted file shows that the container writes to it.
func isDataFile(name string) bool { return isDatabaseFile(name) || path.Ext(name) == ".log" }

func isAuthoredFile(name string) bool {
	return isListed(authoredExtensions, path.Ext(name)) || isListed(authoredNames, name) || strings.HasSuffix(name, "requirements.txt")
}

// IsFileName reports whether the last element of a path is the usual name of a file.
func IsFileName(p string) bool {
	name := path.Base(p)
	return name != ".config" && (isDataFile(name) || isListed(fileExtensions, path.Ext(name)) || isListed(fileNames, name))
}

// isDataTarget reports whether images store their state at a mount's target. Below /var/lib, images also read
// configuration, as from /var/lib/grafana/dashboards.
func isDataTarget(target string) bool {
	return isListed(dataTargets, target) || path.Dir(target) == "/var/lib" || strings.HasPrefix(target, "/var/lib/") && hasDataName(target)
}

func isConfigTarget(target string) bool {
	return strings.HasPrefix(target, "/etc/") || strings.HasPrefix(target, "/docker-entrypoint")
}

// hasDataName reports whether the last element of a path is a name such as data, pgdata, vw-data or uploads.
func hasDataName(p string) bool {
	name := strings.ToLower(path.Base(p))
	words := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) })
	return isListed(dataWords, name) || slices.ContainsFunc(words, func(word string) bool { return strings.HasSuffix(word, "data") })
}

// hasDataParent reports whether a path is below a directory such as ./data or ./volumes.
func hasDataParent(p string) bool {
	return slices.ContainsFunc(strings.Split(path.Dir(p), "/"), func(name string) bool { return isListed(dataParents, name) })
}

// below returns the path of child relative to parent, if child is below parent. Both are clean.
func below(child, parent string) (rest string, ok bool) {
	rest, ok = child, parent == "." && child != "." && !project.IsOutside(child)
	if parent != "." {
		rest, ok = strings.CutPrefix(child, parent+"/")
	}
	return rest, ok && rest != ".." && !strings.HasPrefix(rest, "../")
}

func within(child, parent string) bool {
	_, ok := below(child, parent)
	return ok || child == parent
}
