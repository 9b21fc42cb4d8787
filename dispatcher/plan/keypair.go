package plan

import (
	"crypto/tls"
	"encoding/pem"

	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/proto/spec"
)

// servedPEM repairs the content of a route's secret. It skips the repair of a working pair if the repair would expose a
// damaged certificate, which crypto/tls would send to clients. Release eb4b120e accepted such pairs.
func servedPEM(content []byte) []byte {
	repaired, original := spec.RepairPEM(content), textfile.Decode(content)
	if countBlocks(repaired) == countBlocks(original) { // the usual case, which avoids the slow parsing of a key
		return repaired
	}
	_, damage := spec.ParseKeyPair(content)
	if _, err := tls.X509KeyPair(original, original); err == nil && damage != nil {
		return original
	}
	return repaired
}

func countBlocks(content []byte) (n int) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		n++
	}
	return n
}
