package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/consts"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/stackplan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/file"
)

// sourceOf returns the compose files as they were read, and the variables that they use. Other variables of the client's
// environment are left out, unless the load is isolated. A confidential value is kept only if the stack's readers can see
// it anyway. The result is nil if a file itself has a credential that the API never returns.
func sourceOf(p *project, objects *clusterpb.ObjectSet, o Options) *clusterpb.StackSource {
	headers := logHeaders(objects)
	for _, f := range p.SourceFiles() {
		if slices.ContainsFunc(headers, func(header string) bool { return bytes.Contains(f.GetContent(), []byte(header)) }) {
			return nil
		}
	}
	source := &clusterpb.StackSource{Files: p.SourceFiles(), ContentVariables: make(map[string]string)}
	used := usedVariables(p, objects)
	values := maps.Clone(used)
	for _, secret := range p.Root().Get("secrets").Entries() {
		if name := secret.Get("environment").Text(); name != "" {
			source.ContentVariables[p.objectName(secret)] = name
			content, _ := p.LookupEnv(name)
			values[name] = cmp.Or(content, fields.Hidden) // the stack may keep the content
		}
	}
	if o.Isolated {
		for _, assignment := range o.Environ {
			name, value, _ := strings.Cut(assignment, "=")
			values[name] = value
		}
	}
	if len(o.Profiles) > 0 {
		values[consts.ComposeProfiles] = strings.Join(o.Profiles, ",")
	}
	contentVariables := slices.Collect(maps.Values(source.GetContentVariables()))
	readable := readableData(objects)
	headerText := strings.Join(headers, ",")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		confidential := slices.Contains(contentVariables, name) || stackplan.LooksLikeCredential(name, value) ||
			p.IsUndeployed(name, value) || strings.Contains(headerText, value)
		disclosed := used[name] != "" && bytes.Contains(readable, []byte(value))
		if confidential && !disclosed && value != "" {
			value = fields.Hidden
		}
		source.Variables = fmt.Appendf(source.GetVariables(), "%s=%s\n", name, variableText(value))
	}
	return source
}

// usedVariables returns the variables that affect anything other than the content of a secret.
func usedVariables(p *project, objects *clusterpb.ObjectSet) map[string]string {
	names := append(p.Interpolated(), consts.ComposeProfiles)
	for _, config := range p.Root().Get("configs").Entries() {
		names = append(names, config.Get("environment").Text())
	}
	// An entry of "environment" without a value takes it from the client.
	for _, svc := range objects.GetServices() {
		for _, c := range svc.GetSpec().GetTask().GetContainers() {
			for _, entry := range c.GetEnv() {
				name, value, _ := strings.Cut(entry, "=")
				if own, _ := p.LookupEnv(name); own == value {
					names = append(names, name)
				}
			}
		}
	}
	values := make(map[string]string)
	for _, name := range names {
		if value, ok := p.LookupEnv(name); ok && name != "" {
			values[name] = value
		}
	}
	return values
}

// logHeaders returns each NAME=VALUE in the credentials of the log drivers.
func logHeaders(objects *clusterpb.ObjectSet) (headers []string) {
	for _, svc := range objects.GetServices() {
		for _, list := range svc.GetSpec().GetTask().GetLog().GetCredentials() {
			headers = append(headers, strings.FieldsFunc(list, func(r rune) bool { return r == ',' })...)
		}
	}
	return headers
}

// readableData returns the data that every reader of the stack can see. The wire format has the strings verbatim, and the
// text format has the numbers. An encoding error can only omit data, which hides more variables.
func readableData(objects *clusterpb.ObjectSet) []byte {
	specs := credential.Redact(objects)
	data, _ := proto.Marshal(specs)
	data, _ = prototext.MarshalOptions{}.MarshalAppend(data, specs)
	for _, f := range objects.GetFiles() {
		if f.GetSpec().GetKind() == file.Config {
			data = append(data, f.GetContent()...)
		}
	}
	return data
}

// variableText returns a value for a line of NAME=VALUE. A value that is not one line of text is not kept.
func variableText(value string) string {
	switch {
	case strings.ContainsAny(value, "\r\n") || !utf8.ValidString(value):
		return fields.Hidden
	case value != strings.TrimSpace(value) || strings.ContainsAny(value, `"'`):
		return "'" + value + "'"
	}
	return value
}
