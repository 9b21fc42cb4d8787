package swarm

import (
	"encoding/csv"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxPEMFile limits a certificate or key file, in bytes.
const maxPEMFile = 64 << 10

// addSigningFlags adds the flags that control how certificates are signed.
func (s *settings) addSigningFlags(fs *pflag.FlagSet) {
	flags.Var(fs, "cert-expiry", "", "validity period of node certificates, at least 1h", flags.AtLeast(time.Hour),
		func(d *durationpb.Duration) {
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.CertExpiry = d })
		})
	var all []*clusterpb.ExternalCA
	flags.Repeatable(flags.Var(fs, "external-ca", "", `server that signs node certificates: protocol=cfssl,url=URL and optionally cacert=FILE; "" for none`, externalCA(readPEM),
		func(more []*clusterpb.ExternalCA) {
			all = append(all, more...)
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.ExternalCas = all })
		}))
}

func (s *settings) addTLSSANFlag(fs *pflag.FlagSet) {
	var all []string
	flags.Repeatable(flags.Var(fs, "tls-san", "", `additional DNS name or IP address for manager certificates; replaces the previous list, "" for none`, flags.Text,
		func(list string) {
			for name := range strings.SplitSeq(strings.ToLower(list), ",") {
				if ip, err := netip.ParseAddr(name); err == nil {
					name = ip.Unmap().String()
				}
				if name != "" && !slices.Contains(all, name) {
					all = append(all, name)
				}
			}
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.TlsSans = all })
		}))
}

// externalCA returns the flag kind for Docker's external CA syntax. An empty value means no external CA.
func externalCA(readFile func(path string) ([]byte, error)) flags.Kind[[]*clusterpb.ExternalCA] {
	return flags.Kind[[]*clusterpb.ExternalCA]{Name: "external-ca", Parse: func(s string) ([]*clusterpb.ExternalCA, error) {
		if s == "" {
			return nil, nil
		}
		errForm := errors.New("must be protocol=cfssl,url=URL[,cacert=FILE][,profile=NAME][,label=NAME]")
		fields, err := csv.NewReader(strings.NewReader(s)).Read()
		if err != nil {
			return nil, errForm
		}
		e, protocol := &clusterpb.ExternalCA{Options: make(map[string]string)}, ""
		for _, field := range fields {
			key, value, _ := strings.Cut(field, "=")
			switch key = strings.ToLower(key); key {
			case "protocol":
				protocol = value
			case "url":
				e.Url = value
			case "profile", "label":
				e.Options[key] = value
			case "cacert":
				if e.CaCert, err = readFile(value); err != nil {
					return nil, fmt.Errorf("cacert: %w", err)
				}
			default:
				return nil, errForm
			}
		}
		if !strings.EqualFold(protocol, "cfssl") || e.GetUrl() == "" {
			return nil, errForm
		}
		return []*clusterpb.ExternalCA{e}, nil
	}}
}

func pemFile() flags.Kind[[]byte] { return flags.Kind[[]byte]{Name: "pem-file", Parse: readPEM} }

func readPEM(path string) ([]byte, error) {
	data, err := command.ReadTextFile(path, maxPEMFile)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(data); block == nil || len(data) > maxPEMFile {
		return nil, fmt.Errorf("must be a PEM file of at most %d KiB", maxPEMFile>>10)
	}
	return data, nil
}
