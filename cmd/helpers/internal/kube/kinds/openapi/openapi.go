// Package openapi generates the OpenAPI documents of the served resources from their Go types.
package openapi

import "net/http"

// Handler serves GET /openapi/v2, /openapi/v3 and the paths below /openapi/v3. version is the server's gitVersion.
func Handler(version string) http.Handler { return nil }
