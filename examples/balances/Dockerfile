ARG BASE=python:3.13-slim
FROM ${BASE}
RUN pip install --no-cache-dir 'confluent-kafka>=2.16,<3' 'psycopg[binary]>=3.2,<4'
WORKDIR /app
COPY balances.py ./
CMD ["python", "-u", "balances.py"]
