//go:build linux

package company

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/test/fakes/guardrail"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/fakes/wiki"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const (
	outsideIP     = "192.0.2.50" // Go uses no proxy for a loopback address
	proxyAddr     = "127.0.0.1:3128"
	proxyPassword = "proxy-password"
	useProxy      = "HTTPS_PROXY=http://creto:" + proxyPassword + "@" + proxyAddr
)

// TestProxies runs three nodes behind nginx, with Tinyproxy as their way to outside services.
func TestProxies(t *testing.T) {
	lane.Long(t)
	lane.Reads(t, "docs/operations/proxies.md")
	t.Setenv("CRETO_BIN", cretoBinary(t))
	if !lane.Offline(t) {
		return
	}
	c, stopProxy := startBehindProxies(t)
	ada := c.newPerson("ada", "engineering")
	c.directory.addGroup(t, ada.team, ada)
	ada.login(t)
	ada.signIn(t)
	models := modelClient{transport: c.transport, url: c.url + "/inference/v1", key: ada.token}
	for range c.hosts {
		models.gpt(t, "Hello.").wantAnswer(t)
		models.claude(t, "Hello.", streamed).wantAnswer(t)
	}

	t.Run("nginx", func(t *testing.T) {
		const silent = "Think. [[fake output=1 delay=70s]]"
		tuned := modelClient{transport: c.transport, url: "https://localhost:444/inference/v1", key: ada.token}
		long := strings.Repeat("word ", 250_000)
		models.gpt(t, long).want(t, http.StatusRequestEntityTooLarge, "nginx")
		tuned.gpt(t, long).wantAnswer(t)
		for name, call := range map[string]func(*testing.T){
			"silent before the headers": func(t *testing.T) { models.gpt(t, lateHeaders, streamed).wantAnswer(t) },
			"silent in a stream":        func(t *testing.T) { models.claude(t, silent, streamed).wantAnswer(t) },
			"not streamed":              func(t *testing.T) { models.gpt(t, silent).want(t, http.StatusGatewayTimeout, "nginx") },
			"not streamed, tuned":       func(t *testing.T) { tuned.gpt(t, silent).wantAnswer(t) },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				call(t)
			})
		}
	})

	// A voter joins directly, and tries the proxy only if it cannot connect.
	c.hosts[0].write(t, "join-token", tokentext.JoinPrefix+"unknown")
	join := func(addr string) result {
		return c.hosts[0].try(t, "cluster", "join", "--addr", addr, "--ca", "data/svid/bundle.pem", "--join-token-file", "join-token",
			"--dir", t.TempDir(), "--listen-peer", "192.0.2.14:7400", "--listen-grpc", "192.0.2.14:7401")
	}
	wantText(t, join("192.0.2.12:7401").stderr, "join token")
	wantProxyNamed(t, join(outsideIP+":7400"), "status 403")

	log := readFile(t, c.path("tinyproxy.log"))
	wantText(t, log, "CONNECT "+outsideIP+":8001", "CONNECT "+outsideIP+":8003")
	if strings.Contains(log, "192.0.2.1") {
		t.Errorf("the proxy saw a node's address:\n%s", log)
	}

	// Workstations do use their proxy. It allows the gRPC port, but only with the password.
	c.operator.with(useProxy).creto(t, "setup", "creto.yaml", "--yes")
	wantText(t, readFile(t, c.path("tinyproxy.log")), "CONNECT 192.0.2.11:7401")
	const noPassword = "HTTPS_PROXY=http://" + proxyAddr
	wantProxyNamed(t, c.operator.with(noPassword).try(t, "setup", "creto.yaml", "--yes"), "status 407")
	wantProxyNamed(t, ada.with(noPassword).try(t, "login", "https://"+outsideIP), "Authentication Required")
	wantProxyNamed(t, ada.with(useProxy).try(t, "login", "https://"+outsideIP+":444"), "Access violation")
	laptop := c.newShell("laptop", useProxy, "CRETO_ADDR=https://"+outsideIP, "CRETO_TOKEN="+ada.token)
	laptop.creto(t, "budget", "get")

	stopProxy()
	wantProxyNamed(t, laptop.try(t, "budget", "get"), "connection refused")
	wantProxyNamed(t, c.operator.with(useProxy).try(t, "setup", "creto.yaml", "--yes"), "connection refused")
	wantProxyNamed(t, models.gpt(t, "Hello."), `deployment \"openai\": connection refused`)
	wantProxyNamed(t, models.postOnce(t, "/messages", request(provider.Claude, "Hello again.", nil)), "dlp")
	defaultTransport := http.DefaultTransport.(*http.Transport) // this test has its own process
	defaultTransport.TLSClientConfig = c.transport.TLSClientConfig
	client := &http.Client{Transport: withHeaders{"Authorization": "Bearer " + ada.token}}
	_, err := callTool(t.Context(), &mcp.StreamableClientTransport{Endpoint: c.url + "/mcp/wiki", HTTPClient: client}, "search")
	wantProxyNamed(t, err, "MCP server")
	for _, h := range c.hosts {
		if strings.Contains(readFile(t, h.path("log")), proxyPassword) {
			t.Errorf("the log of %s has the proxy's password", h.name)
		}
	}
}

func wantProxyNamed(t *testing.T, failure any, cause string) {
	t.Helper()
	text := fmt.Sprint(failure)
	t.Log(text)
	wantText(t, text, "through the proxy "+proxyAddr, "NO_PROXY", cause)
	if strings.Contains(text, proxyPassword) {
		t.Error("the error has the proxy's password")
	}
}

func startBehindProxies(t *testing.T) (c *company, stopProxy func()) {
	expect.NoError(t, exec.CommandContext(t.Context(), lane.Program(t, "ip"), "address", "add", "192.0.2.2/24", "dev", "lo").Run())
	c = &company{root: t, bin: cretoBinary(t), dir: t.TempDir(), url: "https://localhost"}
	roots := c.writeCertificate(t, net.ParseIP(outsideIP))
	c.transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	c.directory = startDirectory(t, c)
	for i, backend := range []string{startProvider(t, "openai").URL, startProvider(t, "anthropic").URL, guardrail.Start(t), wiki.Start(t).URL} {
		c.serveOutside(t, 8001+i, backend)
	}
	c.startNginx(t)
	config := "Listen 127.0.0.1\nPort 3128\nTimeout 600\nLogLevel Connect\nBasicAuth creto " + proxyPassword + "\n"
	for _, port := range []int{443, 7401, 8001, 8002, 8003, 8004} {
		config += fmt.Sprintln("ConnectPort", port)
	}
	stopProxy = c.startDaemon(t, "tinyproxy", config, proxyAddr, "-d")

	c.operator = &operator{shell: c.newShell("operator", "CRETO_PASSPHRASE_FILE=passphrase")}
	oidc := c.directory.oidc
	for name, text := range map[string]string{
		"creto.yaml":    strings.NewReplacer("ISSUER", oidc.Issuer(), "CLIENT", oidc.ClientID).Replace(readFile(t, "testdata/proxies.yaml")),
		"passphrase":    recoveryPassphrase,
		"prices.json":   string(provider.CodingPriceList()),
		"oidc.secret":   oidc.ClientSecret,
		"scim.token":    c.directory.token,
		"anthropic.key": providerKey("anthropic"),
		"openai.key":    providerKey("openai"),
		"wiki.key":      wikiKey,
	} {
		c.operator.write(t, name, text)
	}
	c.tenant = find(t, c.operator.creto(t, "setup", "creto.yaml"), `/console/oidc/(\w+)/callback`)
	c.operator.cheapenRecoveryFile(t)
	for _, ip := range []string{"192.0.2.11", "192.0.2.12", "192.0.2.13"} {
		h := c.newHost(ip, ip, ip+":7404")
		h.shell = h.with(useProxy)
		c.hosts = append(c.hosts, h)
	}
	c.startHosts(t, c.hosts...)
	c.newPerson("platform-lead", "").acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	return c, stopProxy
}

// lateHeaders is a prompt whose response starts after nginx's timeout of 60 seconds.
const lateHeaders = "Think before the headers."

// serveOutside serves a fake over HTTPS, at an address for which the nodes use their proxy.
func (c *company) serveOutside(t *testing.T, port int, backend string) {
	target, err := url.Parse(backend)
	expect.NoError(t, err)
	l, err := net.Listen("tcp", fmt.Sprint(outsideIP, ":", port))
	expect.NoError(t, err)
	server := &http.Server{Handler: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: target.Host})
		if dump, _ := httputil.DumpRequest(r.Out, true); strings.Contains(string(dump), lateHeaders) {
			time.Sleep(70 * time.Second)
		}
	}}}
	go func() { _ = server.ServeTLS(l, c.path("tls.crt"), c.path("tls.key")) }()
	t.Cleanup(func() { _ = server.Close() })
}

// startNginx serves the manual's configuration on port 443, and with its further settings on 444.
func (c *company) startNginx(t *testing.T) {
	manual := readFile(t, "../../docs/operations/proxies.md")
	site := strings.ReplaceAll(find(t, manual, "(?s)```nginx\n(.*?)```"), "/etc/nginx", c.dir)
	var settings string
	for _, name := range []string{"client_max_body_size", "proxy_read_timeout", "proxy_ssl_protocols"} {
		settings += find(t, manual, name+" [^;]+;")
	}
	site += strings.NewReplacer("listen 443", "listen 444", "proxy_pass", settings+"proxy_pass").Replace(find(t, site, `(?s)server \{.*`))
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		site += fmt.Sprintf("%s_temp_path %s;\n", name, c.path(name))
	}
	config := "daemon off; master_process off; user root; pid nginx.pid; events {}\nhttp { access_log off;\n" + site + "}"
	c.startDaemon(t, "nginx", config, "127.0.0.1:443", "-p", c.dir, "-e", "stderr")
}

// startDaemon runs a program with a configuration file, and waits until it listens on addr.
func (c *company) startDaemon(t *testing.T, name, config, addr string, args ...string) (stop func()) {
	expect.NoError(t, os.WriteFile(c.path(name+".conf"), []byte(config), 0o600))
	log, err := os.Create(c.path(name + ".log"))
	expect.NoError(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), lane.Program(t, name), append(args, "-c", c.path(name+".conf"))...)
	cmd.Stdout, cmd.Stderr = log, log
	expect.NoError(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, readFile(t, log.Name()))
		}
	})
	(&host{name: name, api: addr}).awaitListener(t)
	return stop
}
