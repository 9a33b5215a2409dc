"""A Django service that knows nothing of cqrsflow, with the usual settings for HTTPS behind a proxy."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.middleware.csrf import get_token
from django.urls import path

settings.configure(
    SECRET_KEY="only for this test",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["localhost"],
    USE_X_FORWARDED_HOST=True,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
    SECURE_SSL_REDIRECT=True,
    SECURE_HSTS_SECONDS=3600,
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
    ],
)


def books(request):
    return JsonResponse({"url": request.build_absolute_uri()})


def form(request):
    if request.method == "POST":
        return HttpResponse("saved")

    return HttpResponse(f'<form method="post"><input name="csrfmiddlewaretoken" value="{get_token(request)}"></form>')


def broken(request):
    raise RuntimeError("this view always fails")


urlpatterns = [path("books/", books), path("form/", form), path("broken/", broken)]
application = get_wsgi_application()
