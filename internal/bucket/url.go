package bucket

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	validBucket = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
	validKMSKey = regexp.MustCompile(`^[\w:/.-]+$`)
	validRegion = regexp.MustCompile(`^[A-Za-z0-9-]+$`)

	errForm        = errors.New("write s3://BUCKET/PREFIX or file:///DIR")
	errCredentials = errors.New("the URL must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a profile or role")
)

// Open returns the bucket at file:///DIR or s3://BUCKET/PREFIX, which can have the parameters
// of parseS3. It uses neither network nor disk, so that a node starts while the bucket is
// down. Its errors do not repeat the URL, because an invalid one can contain a secret.
func Open(rawURL string) (Bucket, error) {
	s, err := parse(rawURL)
	if err != nil {
		return nil, err
	}
	return &bucket{url: rawURL, store: s}, nil
}

// Dir returns the directory of a file URL, and "" for any other URL.
func Dir(rawURL string) string {
	s, _ := parse(rawURL)
	dir, _ := s.(dirStore)
	return string(dir)
}

func parse(rawURL string) (store, error) {
	scheme, _, hasScheme := strings.Cut(rawURL, ":")
	switch {
	case rawURL == "" || rawURL != strings.TrimSpace(rawURL) || rawURL[0] == '~':
		return nil, errForm
	case !hasScheme || filepath.IsAbs(rawURL):
		return nil, plainPathError(rawURL)
	case scheme == "s3" && strings.Contains(rawURL, "@"): // a slash in a secret key hides it from url.Parse
		return nil, errCredentials
	}
	u, err := url.Parse(rawURL)
	if _, bad := errors.AsType[url.EscapeError](err); bad {
		return nil, errors.New("the URL has an invalid escape; write a percent sign as %25")
	}
	switch {
	case err != nil:
		return nil, errForm
	case strings.Contains(rawURL, "#"):
		return nil, errors.New("the URL cannot have a fragment; write # as %23")
	case scheme == "file":
		return parseDir(u)
	case scheme == "s3":
		return parseS3(u)
	}
	return nil, errForm
}

func plainPathError(path string) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return errForm
	}
	u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(abs), "/")}
	return fmt.Errorf("expected a URL, not a path; write %s", &u)
}

func parseDir(u *url.URL) (store, error) {
	path := filepath.FromSlash(u.Path)
	if len(path) > 1 && filepath.VolumeName(path[1:]) != "" { // file:///C:/DIR on Windows
		path = path[1:]
	}
	switch {
	case u.Host != "" || u.User != nil || !filepath.IsAbs(path) || strings.ContainsRune(path, 0):
		return nil, errors.New("write file:///DIR, with three slashes and an absolute path")
	case u.RawQuery != "" || u.ForceQuery:
		return nil, errors.New("a file URL has no parameters; write ? as %3F")
	}
	return dirStore(filepath.Clean(path)), nil
}

func parseS3(u *url.URL) (store, error) {
	if !validBucket.MatchString(u.Host) {
		return nil, errors.New("missing or invalid bucket name; write s3://BUCKET/PREFIX, and add ?endpoint=https://HOST:PORT for a store other than Amazon S3")
	}
	s := &s3Store{bucket: u.Host}
	if prefix := strings.TrimSuffix(strings.TrimPrefix(u.Path, "/"), "/"); prefix != "" {
		if !fs.ValidPath(prefix) || prefix == "." {
			return nil, errors.New(`the prefix must be UTF-8 without empty, "." or ".." elements`)
		}
		s.prefix = prefix + "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errors.New("write the parameters as ?endpoint=URL&region=REGION")
	}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		switch value := query.Get(key); {
		case len(query[key]) > 1:
			return nil, fmt.Errorf("the parameter %q is repeated", key)
		case key == "region":
			if s.region = value; !validRegion.MatchString(value) {
				return nil, errors.New("invalid region; write a name such as eu-west-1")
			}
		case key == "endpoint":
			e, err := url.Parse(value)
			if s.endpoint = value; err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Hostname() == "" || strings.ContainsAny(value, "@?#") {
				return nil, errors.New("invalid endpoint; write https://HOST[:PORT] or http://HOST[:PORT], and & before the next parameter")
			}
		case key == "sse":
			if s.sse = value; value != "aws:kms" && value != "aws:kms:dsse" && (value != "AES256" || query.Has("kms_key")) {
				return nil, errors.New("invalid sse; write aws:kms, aws:kms:dsse, or AES256 without kms_key")
			}
		case key == "kms_key": // sse sorts later, and overrides the default
			if s.kmsKey, s.sse = value, "aws:kms"; !validKMSKey.MatchString(value) {
				return nil, errors.New("invalid kms_key; write the key's ARN or resource name")
			}
		case key == "acl":
			if s.acl = value; value != "private" && value != "bucket-owner-full-control" {
				return nil, errors.New("invalid acl; write bucket-owner-full-control or private")
			}
		default:
			return nil, fmt.Errorf("unknown parameter %q; the parameters are endpoint, region, sse, kms_key and acl", key)
		}
	}
	return s, nil
}
