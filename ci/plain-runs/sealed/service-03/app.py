"""A Django shop with vouchers. Run this file to create its tables."""

import json
import os

import django
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import Error, connection, models, transaction
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from django.views.decorators.http import require_GET, require_POST

settings.configure(
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=[f"{__name__}.Unavailable"],
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": os.environ["DB_HOST"],
            "PORT": os.environ["DB_PORT"],
            "NAME": "postgres",
            "USER": "postgres",
            "CONN_MAX_AGE": 60,
            "CONN_HEALTH_CHECKS": True,
            "OPTIONS": {
                "connect_timeout": 2,
                "tcp_user_timeout": 3000,
                "keepalives_idle": 2,
                "keepalives_interval": 1,
                "options": "-c idle_in_transaction_session_timeout=3s",
            },
        }
    },
)
django.setup()


class Unavailable(MiddlewareMixin):
    def process_exception(self, _request: HttpRequest, error: Exception) -> HttpResponse | None:
        return JsonResponse({"error": "unavailable"}, status=503) if isinstance(error, Error) else None


class Voucher(models.Model):
    usage_limit = models.IntegerField()
    used = models.IntegerField(default=0)

    class Meta:
        app_label = "shop"


class Order(models.Model):
    voucher = models.ForeignKey(Voucher, models.PROTECT)
    customer = models.IntegerField()

    class Meta:
        app_label = "shop"


def health(_request: HttpRequest) -> HttpResponse:
    return HttpResponse("ok")


@require_POST
def create(request: HttpRequest) -> HttpResponse:
    voucher = Voucher.objects.create(usage_limit=json.loads(request.body)["limit"])
    return JsonResponse({"id": voucher.pk}, status=201)


@require_GET
def show(_request: HttpRequest, number: int) -> HttpResponse:
    voucher = get_object_or_404(Voucher, pk=number)
    return JsonResponse({"used": voucher.used, "orders": Order.objects.filter(voucher=voucher).count()})


@require_POST
@transaction.atomic
def check_out(request: HttpRequest, number: int) -> HttpResponse:
    voucher = get_object_or_404(Voucher, pk=number)
    if voucher.used >= voucher.usage_limit:
        return JsonResponse({"error": "the voucher is used up"}, status=409)
    Order.objects.create(voucher=voucher, customer=json.loads(request.body)["customer"])
    Voucher.objects.filter(pk=number).update(used=models.F("used") + 1)
    return JsonResponse({}, status=201)


urlpatterns = [
    path("health", health),
    path("vouchers", create),
    path("vouchers/<int:number>", show),
    path("vouchers/<int:number>/checkout", check_out),
]
app = get_wsgi_application()

if __name__ == "__main__":
    with connection.schema_editor() as editor:
        editor.create_model(Voucher)
        editor.create_model(Order)
