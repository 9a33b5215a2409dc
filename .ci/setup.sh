# Shared by .ci/run and .ci/full, which source this file in the root of the checkout, after steps.sh.

export CQRSFLOW_INTEGRATION=require

# install COMMAND PACKAGE installs a Debian package unless the command exists. Installing needs root.
install() {
  command -v "$1" >/dev/null || [ -x "/usr/sbin/$1" ] || install_package "$2"
}

install_package() {
  apt-get update -qq
  apt-get install -qq -y --no-install-recommends "$1"
}

step "server images"
# Where images cannot be pulled, a script in a folder beside the checkout builds them. IMAGES sets another folder.
IMAGES=${IMAGES:-../shared/images}
if [ -x "$IMAGES/build.sh" ]; then
  bash -c '. "$0"; kafka 4.4.0' "$IMAGES/build.sh" # By itself, it builds an older Kafka.
  # The image of testcontainers' reaper cannot be pulled either, and Docker runs on this host.
  export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1
else
  echo "there is no $IMAGES/build.sh: images will be pulled"
fi

step "programs that the tests run"
python3 -c 'import ensurepip' 2>/dev/null || install_package python3-venv
install promtool prometheus
install nginx nginx-light
install pgbouncer pgbouncer
install kcat kcat
install psql postgresql-client
install jq jq
install zstd zstd
install curl curl
install openssl openssl
