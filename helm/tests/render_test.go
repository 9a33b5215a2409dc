package cqrsflow_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// least has the values that every installation must set.
const least = `
kafka: {brokers: ["kafka-0:9092", "kafka-1:9093"]}
postgres: {existingSecret: pg}
elasticsearch: {urls: ["http://es:9200"]}
ops: {existingSecret: operator}
principals: {existingSecret: principals}
backup: {schedule: never}
`

// object is a rendered object, decoded strictly into its type.
type object struct {
	apiVersion, kind, name string
	annotations            map[string]string
	typed                  any
}

func (o object) String() string { return o.kind + "/" + o.name }

// kinds has the types that the chart may render. The types of custom resources are defined in crd_test.go.
var kinds = map[string]func() any{
	"v1 ConfigMap":                            func() any { return &corev1.ConfigMap{} },
	"v1 Service":                              func() any { return &corev1.Service{} },
	"v1 ServiceAccount":                       func() any { return &corev1.ServiceAccount{} },
	"v1 Pod":                                  func() any { return &corev1.Pod{} },
	"apps/v1 StatefulSet":                     func() any { return &appsv1.StatefulSet{} },
	"apps/v1 Deployment":                      func() any { return &appsv1.Deployment{} },
	"batch/v1 Job":                            func() any { return &batchv1.Job{} },
	"batch/v1 CronJob":                        func() any { return &batchv1.CronJob{} },
	"policy/v1 PodDisruptionBudget":           func() any { return &policyv1.PodDisruptionBudget{} },
	"autoscaling/v2 HorizontalPodAutoscaler":  func() any { return &autoscalingv2.HorizontalPodAutoscaler{} },
	"networking.k8s.io/v1 NetworkPolicy":      func() any { return &networkingv1.NetworkPolicy{} },
	"networking.k8s.io/v1 Ingress":            func() any { return &networkingv1.Ingress{} },
	"gateway.networking.k8s.io/v1 HTTPRoute":  func() any { return &httpRoute{} },
	"monitoring.coreos.com/v1 ServiceMonitor": func() any { return &serviceMonitor{} },
	"monitoring.coreos.com/v1 PrometheusRule": func() any { return &prometheusRule{} },
	"keda.sh/v1alpha1 ScaledObject":           func() any { return &scaledObject{} },
}

const chartDir = "../cqrsflow"

func load(t *testing.T) *chart.Chart {
	t.Helper()
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}

	return c
}

// cluster is where the chart is rendered. The zero value is a first install in a cluster without custom resources.
type cluster struct {
	apis      []string
	isUpgrade bool
}

func texts(t *testing.T, values ...string) (map[string]string, error) {
	t.Helper()
	return cluster{}.texts(t, values...)
}

// texts renders the chart like Helm, including the check against the schema. Later values win.
func (k cluster) texts(t *testing.T, values ...string) (map[string]string, error) {
	t.Helper()
	c := load(t)
	merged := map[string]any{}
	for _, v := range values {
		var m map[string]any
		if err := yaml.Unmarshal([]byte(v), &m); err != nil {
			t.Fatalf("%v\n%s", err, v)
		}

		merged = util.MergeTables(m, merged)
	}

	caps := common.DefaultCapabilities.Copy()
	caps.APIVersions = slices.Concat(caps.APIVersions, k.apis)
	vals, err := util.ToRenderValues(c, merged, common.ReleaseOptions{
		Name:      "shop",
		Namespace: "prod",
		IsInstall: !k.isUpgrade,
		IsUpgrade: k.isUpgrade,
	}, caps)
	if err != nil {
		return nil, err
	}

	return engine.Engine{Strict: true}.RenderWithContext(t.Context(), c, vals)
}

// render renders the chart with values over least, and decodes every object strictly: an unknown field fails the test.
func render(t *testing.T, values ...string) []object {
	t.Helper()
	files, err := texts(t, append([]string{least}, values...)...)
	if err != nil {
		t.Fatal(err)
	}

	var out []object
	seen := map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if strings.HasSuffix(path, ".txt") {
			continue
		}

		for _, doc := range strings.Split("\n"+files[path], "\n---") {
			var head struct {
				APIVersion string `json:"apiVersion"`
				Kind       string `json:"kind"`
				Metadata   struct {
					Name        string            `json:"name"`
					Annotations map[string]string `json:"annotations"`
				} `json:"metadata"`
			}
			if err := yaml.Unmarshal([]byte(doc), &head); err != nil {
				t.Fatalf("%s: %v\n%s", path, err, doc)
			}

			if head.Kind == "" {
				if rest := strings.TrimSpace(doc); rest != "" && !strings.HasPrefix(rest, "#") {
					t.Errorf("%s: not an object: %s", path, rest)
				}

				continue
			}

			o := object{
				apiVersion:  head.APIVersion,
				kind:        head.Kind,
				name:        head.Metadata.Name,
				annotations: head.Metadata.Annotations,
			}
			if made := kinds[head.APIVersion+" "+head.Kind]; made != nil {
				o.typed = made()
			} else {
				t.Fatalf("%s: the chart may not render %s %s; add it to kinds", path, head.APIVersion, head.Kind)
			}

			if err := yaml.UnmarshalStrict([]byte(doc), o.typed); err != nil {
				t.Errorf("%s: %s: %v\n%s", path, o, err, doc)
			}
			if seen[o.String()] {
				t.Errorf("%s exists twice", o)
			}

			seen[o.String()] = true
			if len(o.name) > 63 {
				t.Errorf("the name of %s has %d characters, more than 63", o, len(o.name))
			}

			out = append(out, o)
		}
	}

	return out
}

// find returns the object of that kind and name.
func find[T any](t *testing.T, objects []object, name string) *T {
	t.Helper()
	for _, o := range objects {
		if x, ok := o.typed.(*T); ok && o.name == name {
			return x
		}
	}

	t.Fatalf("no %T %s among %v", *new(T), name, objects)
	return nil
}

func count[T any](objects []object) (n int) {
	for _, o := range objects {
		if _, ok := o.typed.(*T); ok {
			n++
		}
	}

	return n
}

// pod is the specification of a pod, from any kind of object.
type pod struct {
	of     object
	labels map[string]string
	notes  map[string]string
	spec   corev1.PodSpec
	role   bool
}

func pods(objects []object) (out []pod) {
	for _, o := range objects {
		switch x := o.typed.(type) {
		case *appsv1.StatefulSet:
			out = append(out, pod{o, x.Spec.Template.Labels, x.Spec.Template.Annotations, x.Spec.Template.Spec, true})
		case *appsv1.Deployment:
			out = append(out, pod{o, x.Spec.Template.Labels, x.Spec.Template.Annotations, x.Spec.Template.Spec, true})
		case *batchv1.Job:
			out = append(out, pod{o, x.Spec.Template.Labels, x.Spec.Template.Annotations, x.Spec.Template.Spec, false})
		case *batchv1.CronJob:
			job := x.Spec.JobTemplate.Spec.Template
			out = append(out, pod{o, job.Labels, job.Annotations, job.Spec, false})
		case *corev1.Pod:
			out = append(out, pod{o, x.Labels, x.Annotations, x.Spec, false})
		}
	}

	return out
}

// refused returns the error message with which the chart rejects the values.
func refused(t *testing.T, values ...string) string {
	t.Helper()
	files, err := texts(t, values...)
	if err == nil {
		return fmt.Sprintf("rendered %d files", len(files))
	}

	return err.Error()
}
