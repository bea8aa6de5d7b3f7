# Writes a token for the service's queues to .env. The argument is the broker's data directory.
set -eu
umask 077
grants=$(for queue in imports rows notifications; do echo --grant push:$queue --grant consume:$queue --grant manage:$queue; done)
token=$(lanemq token create --data "$1" --name saas --grant read:imports $grants)
echo "LANEMQ_TOKEN=$token" > .env
