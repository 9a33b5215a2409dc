# Divides .ci/run and .ci/full into steps, and prints their times when the script ends.

step_name=
step_times=
test_log=$(mktemp)

# step NAME ends the current step, and begins the next.
step() {
  end_step
  step_name=$1
  step_began=$SECONDS
  printf '\n== %s (at %d s)\n' "$1" "$SECONDS"
}

end_step() {
  [ -z "$step_name" ] || step_times+=$(printf '\n%6d s  %s' $((SECONDS - step_began)) "$step_name")
}

# record passes the output of `go test` on, and keeps it for print_times.
record() {
  printf '==\t%s\n' "$step_name" >>"$test_log"
  tee -a "$test_log"
}

print_times() {
  end_step
  [ ! -s "$test_log" ] || printf '\nThe slowest packages, without compiling and linking:\n'
  awk -F'\t' '
    $1 == "==" { step = $2 }
    $1 ~ /^(ok|FAIL) *$/ && $3 ~ /^[0-9.]+s/ { printf "%6d s  %s (%s)\n", $3, $2, step }
  ' "$test_log" | sort -nr | sed -n 1,30p
  printf '\nThe steps:%s\n%6d s  in total\n' "$step_times" "$SECONDS"
  rm "$test_log"
}
trap print_times EXIT
