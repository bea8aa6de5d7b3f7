FROM python:3.15-bookworm
COPY --from=node:26-bookworm /usr/local /usr/local
COPY --from=golang:1.27-bookworm /usr/local/go /usr/local/go
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/micromamba
# The checkout belongs to a user of the host.
RUN ln -s /usr/local/go/bin/go /usr/local/bin/go && git config --system --add safe.directory '*'
COPY install-tools.sh /usr/local/src/
RUN /usr/local/src/install-tools.sh /opt/lanemq-tools && echo '. /opt/lanemq-tools/env' >>/root/.bashrc
