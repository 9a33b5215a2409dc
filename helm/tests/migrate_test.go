package cqrsflow_test

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// jobs returns the names of the Jobs.
func jobs(objects []object) (names []string) {
	for _, o := range objects {
		if o.kind == "Job" {
			names = append(names, o.name)
		}
	}

	return names
}

func hookWeight(t *testing.T, annotations map[string]string) int {
	t.Helper()
	weight, err := strconv.Atoi(annotations["helm.sh/hook-weight"])
	if err != nil {
		t.Fatalf("the annotations %v have no weight: %v", annotations, err)
	}

	return weight
}

func TestMigrateRunsBeforeUpgradesAndRollbacks(t *testing.T) {
	objects := render(t)
	job := find[batchv1.Job](t, objects, "shop-cqrsflow-migrate")
	for annotation, want := range map[string]string{
		"helm.sh/hook":                   "pre-upgrade,pre-rollback",
		"helm.sh/hook-output-log-policy": "hook-failed",
		// A failed Job stays for its log, and a repeated command replaces it.
		"helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
	} {
		if got := job.Annotations[annotation]; got != want {
			t.Errorf("%s is %q, want %q", annotation, got, want)
		}
	}

	topics := find[batchv1.Job](t, objects, "shop-cqrsflow-topics")
	if hookWeight(t, job.Annotations) <= hookWeight(t, topics.Annotations) {
		t.Error("the Job does not run after the one that creates the topics")
	}

	const wantArgs = "migrate --no-topics --config /etc/cqrsflow/config/config.yaml"
	if got := strings.Join(job.Spec.Template.Spec.Containers[0].Args, " "); got != wantArgs {
		t.Errorf("the arguments are %q, want %q", got, wantArgs)
	}
}

func TestValuesControlTheComparisonOfMigrate(t *testing.T) {
	const values = "migrate: {compareTimeout: 1h30m, acceptPartial: true, accept: [revenue@5d41402a, order@5d41402a]}"
	job := find[batchv1.Job](t, render(t, values), "shop-cqrsflow-migrate")

	const want = " --compare-timeout 1h30m --accept-partial --accept revenue@5d41402a,order@5d41402a"
	if got := strings.Join(job.Spec.Template.Spec.Containers[0].Args, " "); !strings.HasSuffix(got, want) {
		t.Errorf("the arguments are %q, want them to end with %q", got, want)
	}
}

func TestOnlyAFailureOfTheCommandEndsMigrate(t *testing.T) {
	spec := find[batchv1.Job](t, render(t), "shop-cqrsflow-migrate").Spec
	if spec.ActiveDeadlineSeconds != nil {
		t.Errorf("a rebuild is killed after %d s", *spec.ActiveDeadlineSeconds)
	}
	if *spec.BackoffLimit != 0 {
		t.Errorf("a failure is reported only after %d retries", *spec.BackoffLimit)
	}

	rules := spec.PodFailurePolicy.Rules
	if len(rules) != 1 || rules[0].Action != batchv1.PodFailurePolicyActionIgnore ||
		rules[0].OnPodConditions[0].Type != corev1.DisruptionTarget {
		t.Errorf("got %+v, want one rule that ignores evictions", rules)
	}
}

func TestMigrateHasWhatTheRoleProjectHas(t *testing.T) {
	const own = `
fullnameOverride: x
personalData: {existingSecret: pd}
roles:
  project:
    config: {ignore_fields: ["order.v1.OrderPaid:9"]}
    kafka: {sasl: {existingSecret: kafka-project}}
    resources: {limits: {memory: 7Gi}}
    nodeSelector: {pool: consumers}
    podLabels: {identity: project}
    envFrom: [{secretRef: {name: project}}]
    extraEnv: [{name: GOMEMLIMIT, value: 6GiB}]
    extraVolumes: [{name: rates, configMap: {name: rates}}]
    extraVolumeMounts: [{name: rates, mountPath: /etc/rates, readOnly: true}]`
	objects := render(t, extreme, own)
	job := find[batchv1.Job](t, objects, "x-migrate").Spec.Template
	role := find[appsv1.Deployment](t, objects, "x-project").Spec.Template
	container := job.Spec.Containers[0]
	roleContainer := role.Spec.Containers[0]

	// The Job has no operations port, and gets the path of its settings as an argument.
	roleEnv := slices.DeleteFunc(roleContainer.Env, func(e corev1.EnvVar) bool {
		return slices.Contains([]string{"CQRSFLOW_CONFIG", "CQRSFLOW_PROCESSOR_INSTANCE", "CQRSFLOW_TOKEN"}, e.Name)
	})
	copies := map[string]string{"x-project": "x-migrate", "x-policies": "x-migrate-policies"}
	for _, volume := range role.Spec.Volumes {
		if source := volume.ConfigMap; source != nil && copies[source.Name] != "" {
			source.Name = copies[source.Name]
		}
	}

	for original, copied := range copies {
		want := find[corev1.ConfigMap](t, objects, original).Data
		got := find[corev1.ConfigMap](t, objects, copied).Data
		if !maps.EqualFunc(got, want, func(a, b string) bool { return strings.TrimSpace(a) == strings.TrimSpace(b) }) {
			t.Errorf("%s has %v, want %v", copied, got, want)
		}
	}

	egress := func(name string) []networkingv1.NetworkPolicyEgressRule {
		return find[networkingv1.NetworkPolicy](t, objects, name).Spec.Egress
	}
	for name, c := range map[string]struct{ got, want any }{
		"image":        {container.Image, roleContainer.Image},
		"env":          {container.Env, roleEnv},
		"envFrom":      {container.EnvFrom, roleContainer.EnvFrom},
		"resources":    {container.Resources, roleContainer.Resources},
		"mounts":       {container.VolumeMounts, roleContainer.VolumeMounts},
		"volumes":      {job.Spec.Volumes, role.Spec.Volumes},
		"nodeSelector": {job.Spec.NodeSelector, role.Spec.NodeSelector},
		"label":        {job.Labels["identity"], "project"},
		"egress":       {egress("x-migrate"), slices.Concat(egress("x-common"), egress("x-project"))},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, c.got, c.want)
		}
	}

	if !matches(find[networkingv1.NetworkPolicy](t, objects, "x-migrate").Spec.PodSelector, job.Labels) {
		t.Error("the Job's network policy does not select its pod")
	}
}

// A Job must not use an object of the release, which is missing or belongs to another revision. And Helm must not
// delete what a Job uses when it stops waiting for that Job.
func TestJobsUseOnlyObjectsOfHooks(t *testing.T) {
	objects := render(t, extreme, "fullnameOverride: x")
	for _, name := range []string{"x-topics", "x-migrate"} {
		job := find[batchv1.Job](t, objects, name)
		pod := job.Spec.Template.Spec
		used := []string{"ServiceAccount/" + pod.ServiceAccountName, "NetworkPolicy/" + name}
		for _, volume := range pod.Volumes {
			if volume.ConfigMap != nil {
				used = append(used, "ConfigMap/"+volume.ConfigMap.Name)
			}
		}

		for _, o := range objects {
			if !slices.Contains(used, o.String()) {
				continue
			}

			if !strings.Contains(o.annotations["helm.sh/hook"], job.Annotations["helm.sh/hook"]) ||
				hookWeight(t, o.annotations) >= hookWeight(t, job.Annotations) {
				t.Errorf("%s is not created before the Job %s: %v", o, name, o.annotations)
			}
			if policy := o.annotations["helm.sh/hook-delete-policy"]; policy != "before-hook-creation" {
				t.Errorf("%s has the delete policy %q, want before-hook-creation", o, policy)
			}
		}
	}
}

// Stopping the roles must not need `kubectl scale`, which can make an upgrade with Helm 4 fail.
func TestValuesCanStopAllRoles(t *testing.T) {
	values := "roles:"
	for _, role := range []string{"gateway", "command", "api", "project", "react", "identity"} {
		values += "\n  " + role + ": {replicas: 0, autoscaling: {type: none}}"
	}

	var replicas []int32
	for _, o := range render(t, values) {
		switch workload := o.typed.(type) {
		case *appsv1.Deployment:
			replicas = append(replicas, *workload.Spec.Replicas)
		case *appsv1.StatefulSet:
			replicas = append(replicas, *workload.Spec.Replicas)
		}
	}

	if want := make([]int32, 5); !slices.Equal(replicas, want) {
		t.Errorf("the workloads have %v pods, want %v", replicas, want)
	}
}

func TestWhichReleasesMigrate(t *testing.T) {
	only := []string{"shop-cqrsflow-topics"}
	both := []string{"shop-cqrsflow-topics", "shop-cqrsflow-migrate"}
	for values, want := range map[string][]string{
		"":                                   both,
		"migrate: {enabled: false}":          only,
		"roles: {project: {enabled: false}}": only,
		"roles: {project: {replicas: 0}}":    only, // a standby
		"roles: {project: {replicas: 0, autoscaling: {type: keda, prometheusURL: 'http://p'}}}": both,
	} {
		if got := jobs(render(t, values)); !slices.Equal(got, want) {
			t.Errorf("with the values %q, the Jobs are %v, want %v", values, got, want)
		}
	}
}
