# Creates the queues, and writes one token per service to .env. The argument is the broker's data directory.
set -eu
data=$1
token() { lanemq token create --data "$data" --name "$@"; }

LANEMQ_TOKEN=$(token setup --days 1 --grant 'manage:*')
export LANEMQ_TOKEN
cleanup='forgetAfterSeconds=1d'
lanemq configure imports accountSeparator=: leaseTime=10 $cleanup
lanemq configure rows accountSeparator=: leaseTime=10 retrySchedule=100,1s $cleanup
lanemq configure notifications $cleanup

umask 077
cat > .env <<END
API_TOKEN=$(token api --grant read:imports)
RELAY_TOKEN=$(token relay --grant push:imports)
WORKER_TOKEN=$(token worker --grant consume:imports --grant push:rows --grant consume:rows --grant push:notifications)
MAILER_TOKEN=$(token mailer --grant consume:notifications)
END
