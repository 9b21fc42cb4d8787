package dashboard

import (
	"net/http"
	"net/url"
)

// cookieName includes the port: dashboards on two ports of one host share cookies.
func cookieName(r *http.Request) string {
	name := "muster-" + (&url.URL{Host: r.Host}).Port()
	if r.TLS != nil {
		return "__Host-" + name
	}
	return name
}

// ssoCookieName names the cookie that binds a single sign-on attempt to the browser that started it.
func ssoCookieName(r *http.Request) string { return cookieName(r) + "-sso" }

func setCookie(w http.ResponseWriter, r *http.Request, name, value string, sameSite http.SameSite, maxAge int) {
	http.SetCookie(w, &http.Cookie{ //nolint:gosec // without TLS it is served on loopback only
		Name: name, Value: value, Path: "/", MaxAge: maxAge,
		HttpOnly: true, Secure: r.TLS != nil, SameSite: sameSite,
	})
}

func cookieValue(r *http.Request, name string) string {
	if cookie, err := r.Cookie(name); err == nil {
		return cookie.Value
	}
	return ""
}

func sessionID(r *http.Request) string { return cookieValue(r, cookieName(r)) }
