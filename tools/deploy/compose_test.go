package deploy

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"
)

const root = "../.."

// load reads a Compose file as Docker Compose does: it validates the schema, interpolates variables
// and resolves references.
func load(file string, env ...string) (*types.Project, error) {
	options, err := cli.NewProjectOptions([]string{file}, cli.WithEnv(env))
	if err != nil {
		return nil, err
	}
	return options.LoadProject(context.Background())
}

func mustLoad(t *testing.T, file string, env ...string) *types.Project {
	t.Helper()
	p, err := load(filepath.Join(root, file), env...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestSingleServerCompose(t *testing.T) {
	p := mustLoad(t, "compose.single.yaml")
	if len(p.Services) != 1 {
		t.Fatalf("%d services", len(p.Services))
	}
	for _, s := range p.Services {
		checkServer(t, p, &s)
	}
}

func TestComposePassesOnOptionalSettings(t *testing.T) {
	servers := map[string][]string{
		"compose.single.yaml": {"doubledutch"},
		"compose.yaml":        {"n1", "n2", "n3"},
	}

	for variable, want := range map[string]string{
		"DOUBLEDUTCH_API_KEY":             "a-key",
		"DOUBLEDUTCH_MAX_CLUSTER_VERSION": "10",
		"DOUBLEDUTCH_METRICS_PREFIX":      "web/,billing:",
	} {
		for file, names := range servers {
			project := mustLoad(t, file, variable+"="+want)
			for _, name := range names {
				if value := project.Services[name].Environment[variable]; value == nil || *value != want {
					t.Errorf("%s: %s does not get %s", file, name, variable)
				}
			}
		}
	}
}

// The image refuses to start with an API key that is set but empty.
func TestComposePassesNoAPIKeyUnlessItIsSet(t *testing.T) {
	for _, file := range []string{"compose.single.yaml", "compose.yaml"} {
		for name, service := range mustLoad(t, file).Services {
			if key := service.Environment["DOUBLEDUTCH_API_KEY"]; key != nil {
				t.Errorf("%s: %s gets the API key %q", file, name, *key)
			}
		}
	}
}

func TestClusterCompose(t *testing.T) {
	p := mustLoad(t, "compose.yaml", "DOUBLEDUTCH_API_KEY=a key")
	published := map[string]bool{}
	for _, name := range []string{"n1", "n2", "n3"} {
		s, ok := p.Services[name]
		if !ok {
			t.Fatalf("there is no %s", name)
		}
		checkServer(t, p, &s)
		if key := s.Environment["DOUBLEDUTCH_API_KEY"]; key == nil || *key != "a key" {
			t.Errorf("%s does not get the API key", name)
		}
		if s.DependsOn["certs"].Condition != types.ServiceConditionCompletedSuccessfully {
			t.Errorf("%s does not wait for its certificate", name)
		}
		if s.Build != nil || s.PullPolicy != types.PullPolicyNever {
			t.Errorf("%s does not use the image that the certs service builds", name)
		}
		if s.MemLimit == 0 {
			t.Errorf("%s has no memory limit", name)
		}
		for _, port := range s.Ports {
			published[port.Published] = true
		}
	}
	if len(published) != 4 || !published["7330"] || !published["7333"] || len(p.Services) != 4 || len(p.Volumes) != 4 {
		t.Errorf("%d ports, %d services, %d volumes", len(published), len(p.Services), len(p.Volumes))
	}
	if c := p.Services["certs"]; c.Build == nil || c.Restart != types.RestartPolicyNo || c.NetworkMode != "none" {
		t.Errorf("certs: build %v, restart %q, network %q", c.Build, c.Restart, c.NetworkMode)
	}
}

// Both Compose files are in the repository root. If that directory is named doubledutch, they form
// one project, and must not share a service or volume name. The single server's volume must stay
// named after the directory, or existing installations would lose their data.
func TestComposeFilesShareNoResources(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "doubledutch")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	used := map[string]string{}
	for _, file := range []string{"compose.yaml", "compose.single.yaml"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, file), text, 0o600); err != nil {
			t.Fatal(err)
		}
		p, err := load(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, thing := range append(p.ServiceNames(), p.VolumeNames()...) {
			if used[thing] != "" && used[thing] != file {
				t.Errorf("%s and %s both have %s", used[thing], file, thing)
			}
			used[thing] = file
		}
		if v := p.Volumes["data"].Name; file == "compose.single.yaml" && v != "doubledutch_data" {
			t.Errorf("the server's locks are in the volume %s", v)
		}
	}
}

// checkServer checks the settings that every containerized server needs.
func checkServer(t *testing.T, p *types.Project, s *types.ServiceConfig) {
	t.Helper()
	for _, port := range s.Ports {
		if port.HostIP != "127.0.0.1" || port.Target != 80 {
			t.Errorf("%s publishes %+v", s.Name, port)
		}
	}
	if s.Restart != types.RestartPolicyUnlessStopped || !s.ReadOnly || len(s.CapDrop) != 1 || s.CapDrop[0] != "ALL" {
		t.Errorf("%s: restart %q, read-only %v, dropped %v", s.Name, s.Restart, s.ReadOnly, s.CapDrop)
	}
	if s.StopGracePeriod == nil || s.StopGracePeriod.String() != "15s" {
		t.Errorf("%s: stops within %v", s.Name, s.StopGracePeriod)
	}
	if u := s.Ulimits["nofile"]; u == nil || u.Single < 1<<15 {
		t.Errorf("%s: open files %+v", s.Name, u)
	}
	kept := ""
	for _, v := range s.Volumes {
		if v.Target == "/data" {
			kept = v.Source
		}
	}
	if _, ok := p.Volumes[kept]; !ok {
		t.Errorf("%s keeps its data in %q", s.Name, kept)
	}
}

// TestInvalidComposeFileIsRejected checks that the loader rejects invalid files.
func TestInvalidComposeFileIsRejected(t *testing.T) {
	for name, text := range map[string]string{
		"unknown field":   "services: {a: {image: x, restrat: always}}",
		"wrong type":      "services: {a: {image: x, ports: 80}}",
		"no such volume":  "services: {a: {image: x, volumes: ['kept:/data']}}",
		"no such service": "services: {a: {image: x, depends_on: [b]}}",
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "compose.yaml")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := load(file); err == nil {
				t.Error("it was accepted")
			}
		})
	}
}
