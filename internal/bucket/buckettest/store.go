// Package buckettest is an in-memory S3 bucket with the restrictions and defects of real stores.
package buckettest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// Denial is the reason for refusing an upload without a required header.
const Denial = "explicit deny in a resource-based policy"

// Store serves one bucket in path style. A multipart upload can have only one part.
type Store struct {
	Require    map[string]string // headers of requests that create an object; "" forbids one
	EveryStep  bool              // require them in each step of a multipart upload, as MinIO does
	Retention  string            // content of DefaultRetention
	Overwrites bool              // ignore If-None-Match, as Garage and Google do
	Class      string            // storage class of every object in a list

	mu      sync.Mutex
	objects map[string][]byte
	part    []byte
}

// Refuse sends an S3 error.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	query := r.URL.Query()
	_, key, _ := strings.Cut(r.URL.Path[1:], "/")
	object, exists := s.objects[key]
	creates := (r.Method == http.MethodPut || r.Method == http.MethodPost) && (s.EveryStep || !query.Has("uploadId"))
	for name, want := range s.Require {
		if got := r.Header.Get(name); creates && got != want || !creates && got != "" {
			Refuse(w, http.StatusForbidden, "AccessDenied", Denial)
			return
		}
	}
	conditional := r.Header.Get("If-None-Match") == "*" && !s.Overwrites || r.Header.Get("X-Goog-If-Generation-Match") == "0"
	switch {
	case strings.Contains(r.Header.Get("Authorization"), "accept-encoding"):
		Refuse(w, http.StatusForbidden, "SignatureDoesNotMatch", "A proxy has changed a signed header.")
	case query.Has("object-lock") && s.Retention == "":
		Refuse(w, http.StatusNotFound, "ObjectLockConfigurationNotFound", "No configuration.")
	case query.Has("object-lock"):
		fmt.Fprintf(w, "<Lock><Rule><DefaultRetention>%s</DefaultRetention></Rule></Lock>", s.Retention)
	case query.Has("uploads"):
		fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
	case key == "":
		s.list(w, query.Get("prefix"))
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
	case r.Method == http.MethodGet && !exists:
		Refuse(w, http.StatusNotFound, "NoSuchKey", "No such key.")
	case r.Method == http.MethodGet:
		w.Write(object)
	case query.Has("partNumber"):
		s.part = body
	case exists && conditional:
		Refuse(w, http.StatusPreconditionFailed, "PreconditionFailed", "The object exists.")
	case query.Has("uploadId"):
		s.objects[key] = s.part
		fmt.Fprint(w, "<Result></Result>")
	default:
		s.objects[key] = body
	}
}

// list answers requests for objects and for versions.
func (s *Store) list(w io.Writer, prefix string) {
	fmt.Fprint(w, "<Result>")
	for key := range s.objects {
		if strings.HasPrefix(key, prefix) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><StorageClass>%s</StorageClass></Contents>", key, s.Class)
			fmt.Fprintf(w, "<Version><Key>%s</Key><VersionId>7</VersionId></Version>", key)
		}
	}
	fmt.Fprint(w, "</Result>")
}
